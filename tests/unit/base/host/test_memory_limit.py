"""The memory limit is found on hosts and in containers, with both versions of cgroups."""

import pytest

from etcdkit.base.host.memory_limit import default_budget_bytes, find_memory_limit, find_page_cache_bytes

V1, V2 = "cgroup cgroup rw,memory", "cgroup2 cgroup2 rw,memory_recursiveprot"
NONE = 9223372036854771712


@pytest.mark.parametrize(
    ("groups", "root", "kind", "files", "expected"),
    [
        ("0::/", "/", V2, {"memory.max": 500}, 500),
        ("0::/a/b", "/", V2, {"a/memory.max": 300, "a/b/memory.max": 500, "c/memory.max": 1}, 300),
        ("0::/a/b", "/", V2, {"a/memory.max": "max", "a/b/memory.max": 500}, 500),
        ("0::/a", "/", V2, {"a/memory.max": "max"}, None),
        ("0::/a", "/", V2, {"a/memory.max": "max", "a/memory.high": 400}, 400),
        ("0::/a/b", "/", V2, {"a/memory.high": 400, "a/b/memory.max": 500, "a/b/memory.high": "max"}, 400),
        ("0::/a", "/", V2, {"a/memory.max": 300, "a/memory.high": 400}, 300),
        ("0::/../other", "/", V2, {"memory.max": 500}, None),
        ("4:memory:/a:b\n0::/", "/", V1, {"a:b/memory.limit_in_bytes": 500, "memory.max": 1}, 500),
        ("4:cpu,memory:/pods/a", "/pods/a", V1, {"memory.limit_in_bytes": 500}, 500),
        (r"4:memory:/a\x2db", r"/a\134x2db", V1, {"memory.limit_in_bytes": 500}, 500),
        ("4:memory:/a", "/a", V1, {"memory.limit_in_bytes": NONE, "memory.stat": "hierarchical_memory_limit 7"}, 7),
        ("4:memory:/", "/", V1, {"memory.limit_in_bytes": NONE}, None),
        ("4:memory:/b", "/a", V1, {"memory.limit_in_bytes": 500}, None),
    ],
)
def test_the_lowest_visible_limit_counts(tmp_path, groups, root, kind, files, expected):
    (tmp_path / "cgroup").write_text(f"{groups}\n")
    (tmp_path / "mountinfo").write_text(f"40 36 0:36 {root} {tmp_path}/a\\040mount rw shared:9 - {kind}\n")
    for name, content in files.items():
        path = tmp_path / "a mount" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{content}\n")

    assert find_memory_limit(tmp_path) == expected


def test_a_system_without_cgroups_gets_the_fixed_budget(tmp_path):
    assert default_budget_bytes(find_memory_limit(tmp_path)) == 1 << 30


@pytest.mark.parametrize(("limit_mib", "budget_mib"), [(32, 16), (64, 16), (512, 128), (8192, 2048)])
def test_the_budget_follows_the_limit(limit_mib, budget_mib):
    assert default_budget_bytes(limit_mib << 20) == budget_mib << 20


@pytest.mark.parametrize(("limit", "expected_kib"), [("max", 900), (2000 << 10, 900), (500 << 10, 400), (1, 0)])
def test_the_page_cache_gets_what_the_machine_and_the_limit_leave(tmp_path, limit, expected_kib):
    (tmp_path / "self").mkdir()
    (tmp_path / "meminfo").write_text("MemTotal:  5000 kB\nMemAvailable:   900 kB\n")
    (tmp_path / "self/status").write_text("VmRSS:\t 300 kB\nRssAnon:\t 100 kB\n")
    (tmp_path / "self/cgroup").write_text("0::/\n")
    (tmp_path / "self/mountinfo").write_text(f"40 36 0:36 / {tmp_path} rw shared:9 - {V2}\n")
    (tmp_path / "memory.max").write_text(f"{limit}\n")

    assert find_page_cache_bytes(tmp_path) == expected_kib << 10
