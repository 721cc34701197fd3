"""The asyncio client. Except for runtime.py, this is also the source of chronik._sync."""
