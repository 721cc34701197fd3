// Package containers builds the Dockerfile and runs the image and the Compose file under podman. It contains only
// tests, which "make full-containers" runs as root.
//
// The tests use no registry. They replace the Go image and the S3 server's image with stand-ins that they assemble from
// this machine's programs. podman has its own storage, configuration and socket, and runs in new network, mount and PID
// namespaces, so the tests can use the documented ports and cannot see other containers.
package containers
