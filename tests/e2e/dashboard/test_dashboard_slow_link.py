"""The dashboard in a real browser, while time passes: slow answers, long transfers, and a tab in the background.

The page's clock stands still unless a test moves it, so no test depends on the machine's speed.
"""

import pytest

from tests.e2e import dashboard_walk as walk

pytestmark = pytest.mark.slow(order=4)

# `through[name]` stands between the page and the server. Intervals and timers of less than a second stay real.
CLOCK_AND_LINK = """{
  const real = { fetch: fetch.bind(window), setTimeout: setTimeout.bind(window), clear: clearTimeout.bind(window) };
  const timers = new Map();
  let [now, last] = [Date.now(), 1e9];
  Date.now = () => now;
  setTimeout = (step, pause) =>
    pause >= 1000 ? (timers.set(++last, { step, at: now + pause }), last) : real.setTimeout(step, pause);
  clearTimeout = (id) => timers.delete(id) || real.clear(id);
  const repeat = setInterval.bind(window);
  setInterval = (step) => repeat(step, 200);
  window.pass = (time) => {
    now += time;
    for (const [id, { step, at }] of [...timers]) if (at <= now && timers.delete(id)) step();
  };
  window.isDueIn = (time) => [...timers.values()].some(({ at }) => at === now + time);
  window.hasPulse = () => [...timers.values()].some(({ step, at }) => step.name === "doubtAll" && at === now + 4000);

  Object.assign(window, { through: {}, held: [], sent: [] });
  fetch = (url, options) => {
    const [name, send] = [url.slice("api/".length), () => real.fetch(url, options)];
    sent.push({ name, signal: options.signal });
    return through[name]?.(send, options.signal) ?? send();
  };
  window.hold = (send, signal) => new Promise((resolve, reject) => {
    held.push(() => resolve(send()));
    signal.addEventListener("abort", () => reject(signal.reason));
  });
  window.release = () => held.splice(0).forEach((go) => go());
  window.requests = (name) => sent.filter((request) => request.name === name);
}"""
SAME_TIME_LEFT = """through.leases = async (send) => {
  const answer = await (await send()).json();
  answer.leases[0].left = 50;
  return Response.json(answer);
}"""
PIECE_BY_PIECE = """through.history = async (send, signal) => new Response(new ReadableStream({
  start(body) {
    window.body = body;
    signal.addEventListener("abort", () => body.error(signal.reason));
  },
}))"""
AGE = "document.body.dataset.age"
LATE = "Reading is slow. Parts of this page are from"


@pytest.fixture
def page(browser, served, client):
    opened = browser.open("about:blank")
    opened.send("Page.addScriptToEvaluateOnNewDocument", {"source": CLOCK_AND_LINK})
    opened.go(served[0])
    opened.wait_text("Healthy")
    yield opened
    assert not opened.problems


def pass_with_pulse(page, seconds):
    """Move the clock in steps after each of which the pulse is answered."""
    for left in range(seconds, 0, -3):
        page.run(f"pass({min(left, 3) * 1000})")
        page.wait("hasPulse()")


def visit_background(page):
    with page.hidden():
        page.wait(f"(pass(5000), {AGE} === 'silent')")
    page.wait(f"{AGE} === 'current'")


@pytest.mark.parametrize("view", ["leases", "keys/key/aw=="])
def test_a_renewed_lease_counts_down_anew(page, client, view):
    client.kv.put(b"k", b"", lease=client.lease.grant(900).ID)
    page.run(SAME_TIME_LEFT)
    walk.go(page, view)
    page.wait_text("50 s")
    page.run("pass(5000)")
    page.wait("document.querySelector('[data-end]').dataset.end - Date.now() === 50000")


def test_only_silence_ends_a_download(page):
    page.run(PIECE_BY_PIECE)
    ask = "void import('./api.js').then(api => api.ask('history')).catch(it => it.message).then(it => result = it)"
    page.run(f"result = body = null; {ask}")
    for piece in ("[1", ",2", ",3]"):
        page.wait("body && body.desiredSize === 1 && isDueIn(20000)")
        page.run(f"pass(15000); body.enqueue(new TextEncoder().encode('{piece}'))")
    page.run("body.close()")
    page.wait("result")
    assert page.run("result") == [1, 2, 3]

    page.run(f"result = body = null; {ask}")
    page.wait("body")
    page.run("pass(20000)")
    page.wait("result === 'The server of this page does not answer.'")


@pytest.mark.parametrize(("seconds", "is_saved"), [(100, True), (200, False)])
def test_a_large_upload_gets_more_time(page, client, seconds, is_saved):
    page.run("through.save = hold; result = null")
    save = "module.saveValue('aw==', 'AAAA'.repeat(300000), 0)"
    page.run(f"void import('./save.js').then(module => {save}).catch(() => ({{}})).then(it => result = it)")
    page.wait("held.length")
    page.run(f"pass({seconds * 1000}); requests('save')[0].signal.aborted || release()")
    page.wait("result")
    assert page.run("Boolean(result.is_saved)") == bool(client.kv.get(b"k").kvs) == is_saved


def test_open_folders_leave_room_for_the_pulse_and_are_not_begun_anew(page, client):
    walk.put_many(client, (b"/d%d/leaf" % number for number in range(8)))
    walk.go(page, "keys")
    for number in range(8):
        page.click(f"/d{number}/")
    page.wait("document.body.innerText.split('leaf').length === 9")
    page.run("through.folder = hold; through.pulse = hold; sent.length = 0; pass(5000)")
    page.wait(f"{AGE} === 'silent' && requests('folder').length >= 3")
    page.run("delete through.pulse")
    page.wait("hasPulse()")
    assert page.run("requests('folder').map(request => request.signal.aborted)") == [False] * 3
    page.run("delete through.folder; release()")
    page.wait(f"{AGE} === 'current'")


def test_slow_reads_are_repeated_in_time_and_name_their_age(page, client):
    client.kv.put(b"k", b"value 0")
    walk.open_key(page, "k")
    page.wait_text("value 0")
    assert LATE not in page.text
    page.run("through.key = hold")
    for number, pause in ((1, 5000), (2, 30000)):
        pass_with_pulse(page, 5)
        page.wait("held.length")
        pass_with_pulse(page, 9)
        page.wait_text(LATE)
        client.kv.put(b"k", b"value %d" % number)
        page.run("release()")
        page.wait_text(f"value {number}")
        page.wait("document.getElementById('late').hidden")
        assert page.run(f"isDueIn({pause})")


def test_live_keeps_a_healthy_watch_after_the_background(page, client):
    walk.go(page, "live/L3Ev")
    page.wait_text("Waiting for changes")
    for _ in range(3):
        revision = client.kv.put(b"other", b"").header.revision
    client.kv.compact(revision)
    visit_background(page)
    # The second watch finds the compaction, and connects again after a second.
    page.wait("(isDueIn(1000) && pass(1000), requests('watch').length === 3)")
    client.kv.put(b"/q/after", b"")
    page.wait_text("/q/after")
    page.wait("requests('watch')[2].signal.aborted")
    page.run("pass(2000)")
    assert not page.run("requests('watch')[0].signal.aborted") and "compacted" not in page.text


def test_live_replaces_a_watch_that_hung_in_the_background(page, client):
    page.run("""through.watch = async (send) => {
      delete through.watch;
      const transform = (piece, rest) => window.isHung || rest.enqueue(piece);
      return new Response((await send()).body.pipeThrough(new TransformStream({ transform })));
    }""")
    walk.go(page, "live/L3Ev")
    page.wait_text("Waiting for changes")
    page.run("window.isHung = true")
    client.kv.put(b"/q/missed", b"")
    visit_background(page)
    page.wait("requests('watch')[1]?.signal.aborted")
    page.run("pass(2000)")
    page.wait_text("/q/missed")
