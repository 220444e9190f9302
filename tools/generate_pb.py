"""Generates src/etcdkit/pb/*_pb2.py and .pyi from the .proto files beside them.

python tools/generate_pb.py            write the modules
python tools/generate_pb.py --check    exit 1 if a committed module differs from the result
"""

import filecmp
import re
import sys
import tempfile
from pathlib import Path

from grpc_tools import protoc

SOURCE = Path(__file__).resolve().parent.parent / "src"
PB = SOURCE / "etcdkit" / "pb"
# protoc lets its modules refuse every library older than itself, which would force the newest protobuf on all programs
# that use our client. `make test-lowest` runs these modules with the oldest library that we admit.
VERSION_CHECK = re.compile(rb"from google\.protobuf import runtime_version.*\n|_runtime_version\.Validate[^)]*\)\n")
# A module imports those of its .proto's imports only so that they register their types. A lazy import would not.
DEPENDENCY = re.compile(rb"from etcdkit\.pb import \w+ as (\w+)\n")
TYPES_PLUGIN = Path(sys.executable).with_name("protoc-gen-mypy")


def generate(target: Path) -> list[Path]:
    protos = sorted(str(path.relative_to(SOURCE)) for path in PB.glob("*.proto"))
    outputs = [f"--python_out={target}", f"--plugin={TYPES_PLUGIN.name}={TYPES_PLUGIN}", f"--mypy_out=quiet:{target}"]
    status = protoc.main(["protoc", f"-I{SOURCE}", *outputs, *protos])
    if status != 0:
        raise SystemExit(status)
    made = sorted((target / "etcdkit" / "pb").glob("*_pb2.py*"))
    for path in made:
        text = VERSION_CHECK.sub(b"", path.read_bytes())
        path.write_bytes(DEPENDENCY.sub(rb"\g<0>\1.DESCRIPTOR\n", text) if path.suffix == ".py" else text)
    return made


def main() -> None:
    with tempfile.TemporaryDirectory() as scratch:
        stale = 0
        for made in generate(Path(scratch)):
            committed = PB / made.name
            if committed.exists() and filecmp.cmp(made, committed, shallow=False):
                continue
            stale += 1
            if "--check" in sys.argv:
                print(f"stale: {committed.relative_to(SOURCE.parent)} (run python tools/generate_pb.py)")
            else:
                committed.write_bytes(made.read_bytes())
                print(f"wrote {committed.relative_to(SOURCE.parent)}")
        if stale and "--check" in sys.argv:
            raise SystemExit(1)


if __name__ == "__main__":
    main()
