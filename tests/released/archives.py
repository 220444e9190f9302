"""Gives tests their own copies of what is in the archives of this folder.

An archive holds up to 500 MB of zeros, in preallocated logs. So it is unpacked only once, and its zeros become holes.
"""

import os
import subprocess
import tarfile
from pathlib import Path

ZEROS = bytes(1 << 16)


class SparseTarFile(tarfile.TarFile):
    def makefile(self, tarinfo, targetpath):
        with self.extractfile(tarinfo) as source, open(targetpath, "wb") as target:
            while chunk := source.read(len(ZEROS)):
                if chunk == ZEROS:
                    target.seek(len(chunk), os.SEEK_CUR)
                else:
                    target.write(chunk)
            target.truncate()


class Archives:
    def __init__(self, folder):
        self._folder = folder

    def unpack(self, name):
        """Return a folder with the archive's files. All tests share it, so none may change it."""
        folder = self._folder / name
        if not folder.exists():
            with SparseTarFile.open(Path(__file__).with_name(f"{name}.tar.xz")) as archive:
                archive.extractall(folder, filter="tar")
        return folder

    def copy(self, name, target, part="."):
        """Copy the archive's files, or one of them, into the folder `target`. Unlike shutil, cp keeps the holes."""
        subprocess.run(["cp", "-a", f"{self.unpack(name)}/{part}", target], check=True)
        return target / part
