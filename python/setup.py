"""Adds Rowbell's SQL to a wheel and to an sdist. Everything else is in pyproject.toml."""

import subprocess
import sys
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py
from setuptools.command.sdist import sdist

SCRIPT = Path("rowbell/schema.json")
ASSEMBLER = Path("../migrations/assemble.py")


def add_script(folder: str) -> None:
    if SCRIPT.exists():  # this is an sdist, so setuptools copies the file
        return
    if not ASSEMBLER.exists():  # workers do not need the SQL
        print("warning: outside Rowbell's source tree, the package gets no SQL for InstallSchema", file=sys.stderr)
        return
    target = folder / SCRIPT
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_bytes(subprocess.check_output([sys.executable, "-B", ASSEMBLER]))


class Build(build_py):
    def run(self) -> None:
        super().run()
        add_script(self.build_lib)


class SourceDistribution(sdist):
    def make_release_tree(self, base_dir: str, files: list[str]) -> None:
        super().make_release_tree(base_dir, files)
        add_script(base_dir)


setup(cmdclass={"build_py": Build, "sdist": SourceDistribution})
