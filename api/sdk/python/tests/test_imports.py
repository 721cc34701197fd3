"""The modules import each other in one direction, also for type checking."""

import json
import subprocess
import sys
from graphlib import TopologicalSorter
from pathlib import Path


def test_no_import_cycles():
    command = [sys.executable, "-m", "ruff", "analyze", "graph", "--type-checking-imports", "src"]
    imports = json.loads(subprocess.check_output(command, cwd=Path(__file__).parent.parent))
    assert imports["src/chronik/__init__.py"]
    TopologicalSorter(imports).prepare()  # raises a CycleError that names the modules
