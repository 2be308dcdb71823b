"""The parts of tools/upgrade-check. scenario.py has the steps in their order."""
