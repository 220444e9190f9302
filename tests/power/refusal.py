"""The one refusal that a power cut can cause, and the manual's way out of it.

A torn record looks like a flipped bit if its lost page changes the checksum just as one bit elsewhere would. The member
then cannot know that the record was never acknowledged. Random cuts almost never meet that, so here the value is made
for it, and its page is cleared after the cut.
"""

import struct
from contextlib import suppress

import google_crc32c

from etcdkit.pb import rpc_pb2 as pb
from tests.power.disk import PAGE_BYTES, Flushed
from tests.power.hosts import FLIPPED_BIT, Exited
from tests.power.tracer import tracing
from tests.support.patience import PATIENCE_SECONDS
from tests.support.storage.stored import change_in_place

ZEROS = bytes(PAGE_BYTES)
# A CRC is linear: to lose these bytes changes it like a flipped bit in the byte before ZEROS.
EFFECT_OF_BIT = struct.pack("<I", google_crc32c.value(b"\1" + ZEROS) ^ google_crc32c.value(b"\0" + ZEROS))
VALUE = b"x" * PAGE_BYTES + ZEROS + EFFECT_OF_BIT + ZEROS + b"x" * PAGE_BYTES


def check_refusal(site):
    [host] = site.hosts
    site.start()
    site.put(host, 20)
    _tear_record(site, host)

    with suppress(Exited):
        site.start()
        raise AssertionError("the member has dropped a record that may have been acknowledged")
    assert FLIPPED_BIT.search(host.read_log()), host.read_log()
    site.kill()

    damaged = host.data_dir.rename(host.data_dir.with_name("damaged"))
    with suppress(Exited):
        host.restore(damaged)
        raise AssertionError("the restore has dropped a record that may have been acknowledged")
    [missing] = [line for line in host.read_log().splitlines() if line.startswith("MISSING")]
    assert "what was written after raft index" in missing, missing
    host.restore(damaged, "--accept-loss")
    site.start()
    site.check_writes()


def _tear_record(site, host):
    def on_place(when, place):
        if when == "after" and place.path.endswith(".wal") and VALUE in _read_start(segment):
            site.cut([host], Flushed.NOTHING)

    [segment] = host.wal_dir.glob("*.wal")
    with tracing(host.disks, on_place), suppress(Exited):
        host.call("KV/Put", pb.PutRequest(key=b"torn", value=VALUE), pb.PutResponse, PATIENCE_SECONDS)
        raise AssertionError("the put was acknowledged without a sync")
    site.restore_power()
    change_in_place(segment, EFFECT_OF_BIT + ZEROS, bytes(len(EFFECT_OF_BIT)) + ZEROS)


def _read_start(segment):
    with segment.open("rb") as file:
        return file.read(1 << 20)
