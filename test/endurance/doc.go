// Package endurance checks that a cluster can run unattended. Each round runs monotonous workloads, one at a time,
// which take the nodes' tables and windows past their limits. It then kills the controller, and checks that topic
// creation and writes work. In the end, the resources of the node that was never restarted must have leveled off.
//
// docs/internals/GROWTH.md lists what grows, and TESTING.md says how to run the two forms of the test.
package endurance
