"""The blocking client. Except for runtime.py, it is generated from chronik._async."""
