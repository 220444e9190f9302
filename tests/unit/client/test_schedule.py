"""The rules of a schedule on virtual clocks, and its timetables around changes of daylight saving time."""

import random
from datetime import UTC, datetime, timedelta, tzinfo
from itertools import pairwise
from math import floor
from zoneinfo import ZoneInfo

import pytest

from etcdkit import Client
from etcdkit.client.queues.schedule import ASK_AGAIN_SECONDS_MAX, RUNS_MAX, Planner, decode_cursor, encode_cursor
from etcdkit.client.queues.timetable import make_timetable
from etcdkit.client.sync.schedule import LOOK_SECONDS

US = 1_000_000
HOUR, DAY = 3_600, 86_400
START = int(datetime(2027, 3, 1, 0, 0, 7, tzinfo=UTC).timestamp())


class Holder:
    def __init__(self, timetable, offset):
        self.planner, self.offset, self.wakes_at = Planner(timetable), offset, 0.0


class World:
    """Holders that share a cursor. Each looks when its wait ends, or when the cursor has changed."""

    def __init__(self, seed=0):
        self.leases = {}  # the TTL of each, and when it was granted
        self.rng, self.time, self.stored, self.writes = random.Random(seed), 0.0, None, 0
        self.holders, self.jobs = [], []  # a job: the true time of its put, and its due time, in seconds after START

    def begin(self, offset=0, every=None, cron=None):
        holder = Holder(make_timetable(every, cron, None), offset)
        self.holders.append(holder)
        self._write(holder.planner.begin(self.cursor, self._clock(holder)), holder)
        return holder

    def change_leader(self):
        self.leases = {lease: (ttl, self.time) for lease, (ttl, _) in self.leases.items() if self._ttl(lease) >= 0}

    @property
    def cursor(self):
        return self.stored and decode_cursor(b"key", self.stored)

    def run(self, seconds):
        """Return the jobs of that time."""
        end, before = self.time + seconds, len(self.jobs)
        while self.holders and (holder := min(self.holders, key=lambda each: each.wakes_at)).wakes_at < end:
            self.time = max(self.time, holder.wakes_at)
            if (cursor := self.cursor).timer not in (0, holder.planner.timer):
                holder.planner.note_timer(cursor.timer, self._ttl(cursor.timer), self.time)
            step = holder.planner.step(cursor, self._clock(holder), self.time)
            holder.wakes_at = self.time + min(step.seconds, LOOK_SECONDS) + self.rng.uniform(0.001, 0.01)
            if step.cursor is not None:
                self._write(step.cursor, holder)
                holder.planner.note_written(step.cursor)
            if step.due is not None:
                self.jobs.append((self.time, step.due / US - START))
        self.time = max(self.time, end)
        assert len({due for _, due in self.jobs}) == len(self.jobs), "a due time became two jobs"
        return self.jobs[before:]

    def _clock(self, holder):
        return round((START + self.time + holder.offset) * US)

    def _ttl(self, lease):
        ttl, granted_at = self.leases.get(lease, (-1, 0))
        return max(floor(granted_at + ttl - self.time), -1)

    def _write(self, cursor, writer):
        if cursor is not None:
            if cursor.clock == self._clock(writer) and (ttl := cursor.find_timer_ttl()):
                cursor = cursor.with_timer(self.writes + 1, ttl)
                self.leases[cursor.timer] = ttl, self.time
            self.stored, self.writes = encode_cursor(cursor), self.writes + 1
            for holder in self.holders:
                holder.wakes_at = self.time + self.rng.uniform(0.001, 0.01)


def assert_on_time(jobs, count, period):
    assert len(jobs) == count
    assert all(0 <= time - due < 5 for time, due in jobs)
    assert all(later - due == period for (_, due), (_, later) in pairwise(jobs))


def test_three_holders_add_each_job_once_and_with_one_write():
    world = World()
    for offset in (0, -0.5, -20):
        world.begin(offset, every=60)
    assert_on_time(world.run(HOUR), 60, 60)
    assert world.writes == 61 and len(world.leases) == 6


@pytest.mark.parametrize("is_restarted", [False, True])
@pytest.mark.parametrize("outage", [140, 30 * DAY])
def test_the_times_of_an_outage_become_one_job(outage, is_restarted):
    world = World()
    holders = [world.begin(every=60) for _ in range(3)]
    world.run(100)
    world.holders = []
    world.run(outage)
    world.holders = [world.begin(every=60) for _ in range(3)] if is_restarted else holders
    ((time, due),) = world.run(5)
    assert 0 <= time - due < 60
    assert_on_time(world.run(600), 10, 60)


@pytest.mark.parametrize("period", [10, HOUR])
@pytest.mark.parametrize("offset", [DAY, -DAY, 300])
def test_a_wrong_clock_has_no_effect_beside_a_right_one(offset, period):
    world = World()
    world.begin(every=period)
    world.run(1)
    world.begin(offset, every=period)
    assert_on_time(world.run(5 * period), 5, period)


@pytest.mark.parametrize("period", [10, HOUR])
@pytest.mark.parametrize("is_first", [False, True])
@pytest.mark.parametrize("is_replaced", [False, True])
def test_it_goes_on_after_a_clock_that_was_a_day_ahead(is_replaced, is_first, period):
    world = World()
    holder = world.begin(DAY if is_first else 0, every=period)
    world.run(2 * period)
    holder.offset = DAY
    assert world.run(3 * period)[-1][1] > DAY
    holder.offset = 0
    if is_replaced:
        world.holders = []
        world.begin(every=period)
    world.run(2 * period)
    assert_on_time(world.run(5 * period), 5, period)


def test_the_times_that_a_fast_clock_has_used_are_not_used_again():
    world = World()
    holder = world.begin(every=HOUR)
    holder.offset = DAY
    early = world.run(2 * HOUR)
    holder.offset = 0
    world.run(2 * DAY)
    assert len(early) == 3
    assert sorted(due for _, due in world.jobs) == [hour * HOUR - 7 for hour in range(2, 51)]


@pytest.mark.parametrize("seed", range(30))
def test_no_time_is_used_twice_whatever_the_clocks_do(seed):
    world = World(seed)
    rng = world.rng
    for _ in range(60):
        offset = rng.choice([0, 0, 0, rng.uniform(-90, 90), rng.uniform(-DAY, -HOUR), rng.uniform(2 * HOUR, 9 * DAY)])
        if len(world.holders) < 3 and rng.random() < 0.5:
            world.begin(offset, every=rng.choice([10, 10, 10, 15]))
        elif world.holders and rng.random() < 0.3:
            world.holders.remove(rng.choice(world.holders))
        elif world.holders:
            rng.choice(world.holders).offset = offset
        if rng.random() < 0.1:
            world.change_leader()
        world.run(rng.uniform(0, 40))
    assert len(world.cursor.runs) <= RUNS_MAX
    world.holders = []
    world.begin(every=10)
    world.run(120)
    assert_on_time(world.run(100), 10, 10)


@pytest.mark.parametrize(("period", "pause"), [(150, 62), (10, 62), (10, 500), (HOUR, 1_800)])
@pytest.mark.parametrize("offset", [-70, 70, -HOUR, HOUR])
@pytest.mark.parametrize("seed", range(3))
def test_a_wrong_clock_has_no_effect_if_all_holders_are_new(period, pause, offset, seed):
    world = World(seed)
    world.begin(every=period)
    world.run(period)
    world.holders = []
    world.run(pause)
    world.begin(offset, every=period)
    world.begin(every=period)
    assert all(due <= time for time, due in world.run(2))  # the times of the pause
    assert_on_time(world.run(2 * period), 2, period)


@pytest.mark.parametrize("lose_timer", [World.change_leader, lambda world: world.leases.clear()])
@pytest.mark.parametrize("offset", [70, 600, HOUR + 600])
def test_a_timer_that_was_reset_or_revoked_confirms_no_fast_clock(lose_timer, offset):
    world = World()
    world.begin(every=HOUR)
    world.holders = []
    world.run(600)
    lose_timer(world)
    world.begin(offset, every=HOUR)
    world.begin(every=HOUR)
    assert_on_time(world.run(2 * HOUR), 2, HOUR)


@pytest.mark.parametrize(("period", "behind"), [(150, 70), (10, 70), (2 * HOUR, HOUR)])
@pytest.mark.parametrize("share", [0.3, 0.9, 3])
@pytest.mark.parametrize("seed", range(3))
def test_a_slow_clock_drops_no_time_beside_a_right_one(period, behind, share, seed):
    """Both are new, and a new leader has reset the timer. The slow one stops at some time."""
    world = World(seed)
    world.begin(every=period)
    world.holders = []
    world.run(behind - 8)
    world.change_leader()
    slow = world.begin(-behind, every=period)
    world.begin(every=period)
    first = world.time + period - (world.time + 7) % period
    world.run(first - world.time + share * behind)
    world.holders.remove(slow)
    stopped_at = world.time
    world.run(3 * period)

    times = sorted(round(due) for _, due in world.jobs if due >= first)
    assert len(times) >= 3 and times == list(range(round(first), times[-1] + 1, period))
    assert all(time < max(due, stopped_at) + min(behind, ASK_AGAIN_SECONDS_MAX) + 5 for time, due in world.jobs[1:])


def test_a_fast_clock_asks_seldom():
    world = World()
    world.begin(every=4 * HOUR)
    world.begin(DAY, every=4 * HOUR)
    assert_on_time(world.run(8 * HOUR), 2, 4 * HOUR)
    assert world.writes < 2 * 2 * (4 * HOUR / ASK_AGAIN_SECONDS_MAX + 10)  # a question and a refusal


def test_a_rolling_deployment_changes_the_timetable_once():
    world = World()
    old = [world.begin(cron="0 * * * *") for _ in range(2)]
    world.run(HOUR + 2_400)
    world.begin(cron="30 * * * *")
    jobs = world.run(3 * HOUR)
    world.holders.remove(old[0])
    jobs += world.run(HOUR)
    world.holders.remove(old[1])
    jobs += world.run(HOUR)
    assert_on_time(jobs, 5, HOUR)
    assert jobs[0][1] == 2.5 * HOUR - 7


def test_the_remaining_holders_take_over_if_the_last_one_to_begin_has_left():
    world = World()
    world.begin(every=60)
    world.run(10)
    world.holders.remove(world.begin(every=HOUR))
    assert_on_time(world.run(600), 10, 60)


@pytest.mark.parametrize(("old", "new"), [(20, 50), (50, 20)])
def test_the_newer_timetable_wins_again_after_its_holder_has_stalled(old, new):
    world = World()
    world.begin(every=old)
    stalled = world.begin(every=new)
    world.holders.remove(world.begin(every=HOUR))
    world.holders.remove(stalled)
    assert_on_time(world.run(300), 300 // old, old)
    world.holders.append(stalled)
    assert len(world.run(1)) <= 1
    assert_on_time(world.run(1_000), 1_000 // new, new)


def test_a_holder_that_begins_during_a_stall_makes_its_timetable_the_newest():
    world = World()
    world.begin(every=20)
    world.holders.remove(stalled := world.begin(every=50))
    world.run(300)
    world.begin(every=20)
    world.holders.append(stalled)
    assert_on_time(world.run(1_000), 50, 20)


@pytest.mark.parametrize("offset", [DAY, -DAY])
def test_a_newer_timetable_with_a_wrong_clock_does_not_take_the_schedule_back(offset):
    world = World()
    world.begin(every=20)
    world.holders.remove(stalled := world.begin(every=50))
    world.run(300)
    stalled.offset = offset
    world.holders.append(stalled)
    assert_on_time(world.run(1_000), 50, 20)


ZONES = ["Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "America/Santiago", "Africa/Cairo"]


def list_changes(zone):
    hours = [datetime(2027, 1, 1, tzinfo=UTC) + timedelta(hours=hour) for hour in range(365 * 24)]
    changes = [b for a, b in pairwise(hours) if a.astimezone(zone).utcoffset() != b.astimezone(zone).utcoffset()]
    assert len(changes) == 2
    return [int(change.timestamp()) * US for change in changes]


def list_times(timetable, time, end):
    times = []
    while (time := timetable.after(time)) < end:
        times.append(time)
    return times


@pytest.mark.parametrize("name", ZONES)
def test_each_daily_time_is_due_once_a_day_when_the_offset_changes(name):
    zone = ZoneInfo(name)
    for change in list_changes(zone):
        for minutes in range(0, 24 * 60, 30):
            timetable = make_timetable(None, f"{minutes % 60} {minutes // 60} * * *", name)
            times = list_times(timetable, change - 3 * DAY * US, change + 3 * DAY * US)
            days = [datetime.fromtimestamp(time / US, zone).toordinal() for time in times]
            assert len(days) >= 5 and days == list(range(days[0], days[-1] + 1)), (minutes, change)


@pytest.mark.parametrize("name", ZONES)
def test_holders_agree_on_the_due_times_whenever_they_look(name):
    rng = random.Random(name)
    for change in list_changes(ZoneInfo(name)):
        for cron in ("30 2 * * *", "15,45 0-3,23 * * *", "0 * * * *", "*/20 * * * *", "30 1 * * *"):
            timetable = make_timetable(None, cron, name)
            times = list_times(timetable, change - 2 * DAY * US, change + 2 * DAY * US)
            for _ in range(12):
                now = rng.choice([change + rng.randint(-2 * HOUR * US, 2 * HOUR * US), rng.choice(times[1:-1])])
                expected = max(time for time in times if time <= now), min(time for time in times if time > now)
                assert (timetable.latest(now), timetable.after(now)) == expected, (cron, now)


@pytest.mark.parametrize(
    ("cron", "same"),
    [
        ("@hourly", "0 * * * *"),
        ("@daily", "0 0 * * *"),
        (" @Midnight\n", "0 0 * * *"),
        ("@weekly", "0 0 * * sun"),
        ("@monthly", "0 0 1 * *"),
        ("@yearly", "0 0 1 jan *"),
        ("@annually", "0 0 1 jan *"),
        ("0 9 * * sat-sun", "0 9 * * 0,6"),
        ("0 9 * * MON-SUN", "0 9 * * *"),
        ("0 9 * * tue,5-0", "0 9 * * 0,2,5,6"),
        ("0 9 * * sun-sun", "0 9 * * 0"),
    ],
)
def test_the_expressions_of_a_crontab(cron, same):
    days = 320 if "jan" in same else 40
    times = [
        list_times(make_timetable(None, each, None), START * US, (START + days * DAY) * US) for each in (cron, same)
    ]
    assert times[0] and times[0] == times[1]


def test_a_zone_of_pytz_is_replaced_by_its_name():
    class SummerTime(tzinfo):
        """Like the tzinfo of a time that pytz has localized: it has a name, and one offset."""

        zone = "Europe/Berlin"

        def utcoffset(self, time):
            return timedelta(hours=2)

        def dst(self, time):
            return timedelta(hours=1)

    start = int(datetime(2027, 10, 30, tzinfo=UTC).timestamp()) * US
    times = list_times(make_timetable(None, "30 6 * * *", SummerTime()), start, start + 2 * DAY * US)
    assert [(time - start) / US / HOUR for time in times] == [4.5, 24 + 5.5]


@pytest.mark.parametrize(
    ("arguments", "error", "text"),
    [
        ({}, ValueError, "either every or cron"),
        ({"every": 1, "cron": "* * * * *"}, ValueError, "either every or cron"),
        ({"every": 0}, ValueError, "every must be between"),
        ({"every": float("inf")}, ValueError, "every must be between"),
        ({"every": "1h"}, TypeError, "every must be a number"),
        ({"every": 1, "timezone": "UTC"}, ValueError, "timezone belongs to cron"),
        ({"cron": "61 * * * *"}, ValueError, "invalid cron expression '61"),
        ({"cron": "0 0 30 2 *"}, ValueError, "invalid cron expression"),
        ({"cron": "0 30 2 * * *"}, ValueError, "five fields.* For seconds, use every="),
        ({"cron": "@reboot"}, ValueError, "or one of @hourly"),
        ({"cron": 5}, TypeError, "cron must be text"),
        ({"cron": "* * * * *", "timezone": "Europe/Atlantis"}, ValueError, "unknown timezone"),
        ({"cron": "* * * * *", "timezone": 2}, TypeError, "timezone must be"),
    ],
)
def test_bad_arguments_raise_at_the_call(arguments, error, text):
    with pytest.raises(error, match=text):
        Client("127.0.0.1:1").queue("jobs").schedule("name", "value", **arguments)
