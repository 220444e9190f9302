"""Modest connections go first, and no item starves."""

from etcdkit.transport.flow.scheduler import FairQueue


def test_a_modest_connection_overtakes_a_flood_of_cheaper_items():
    queue = FairQueue()
    for number in range(1000):
        queue.add(number, "flood", 1)
    queue.add("modest", "other", 5)

    taken = queue.take_all()

    assert taken.index("modest") < 8
    assert [item for item in taken if item != "modest"] == list(range(1000))


def test_endless_light_items_do_not_starve_a_heavy_one():
    queue, taken = FairQueue(), []
    queue.add("heavy", "a", 1000)
    for _ in range(2):
        queue.add("light", "b", 1)
        taken.append(queue.take_next())

    assert taken == ["light", "heavy"]
