// Package powerloss cuts the power of nodes that run on ext4, XFS and btrfs, and checks everything that the nodes had
// acknowledged. It contains only tests, which run the Python program runner.py.
//
// The program's modules each have one job:
//
//   - fuse.py, drive.py and disk.py put a kernel file system on a drive with a volatile write cache.
//   - node.py, nosync.py and cluster.py start the nodes and cut their power.
//   - client.py and workload.py send requests, and history.py holds what was acknowledged.
//   - checks.py compares the restarted nodes with the history, and report.py collects the results.
package powerloss
