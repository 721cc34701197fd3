package s3test

import (
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/loopback"
)

// EachProgram runs a subtest for MinIO and one for SeaweedFS, if CHRONIK_TEST_MINIO and CHRONIK_TEST_WEED name them.
// Each has a new server, whose key is in the environment. The test must wait for the server, and create the bucket.
func EachProgram(t *testing.T, test func(t *testing.T, address string, server *os.Process)) {
	t.Setenv("AWS_ACCESS_KEY_ID", AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", SecretKey)
	t.Setenv("AWS_SESSION_TOKEN", "")
	// SeaweedFS accepts only one write in its first 15 seconds, so it starts now and is tested last.
	names, addresses, servers := []string{"MINIO", "WEED"}, map[string]string{}, map[string]*os.Process{}
	for _, name := range names {
		if program := os.Getenv("CHRONIK_TEST_" + name); program != "" {
			addresses[name], servers[name] = startProgram(t, name, program)
		}
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			if servers[name] == nil {
				t.Skip("needs an S3 server: make test-s3")
			}
			test(t, addresses[name], servers[name])
		})
	}
}

func startProgram(t *testing.T, name, program string) (address string, server *os.Process) {
	addresses, err := loopback.New().Addresses(8)
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	cmd := exec.CommandContext(t.Context(), program, arguments(name, addresses)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = t.TempDir(), &log, &log
	cmd.Env = append(os.Environ(), "HOME="+cmd.Dir, "TMPDIR="+cmd.Dir, "MINIO_UPDATE=off", "MINIO_BROWSER=off",
		"MINIO_ROOT_USER="+AccessKey, "MINIO_ROOT_PASSWORD="+SecretKey)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _ = cmd.Wait(); t.Failed() {
			t.Log(log.String())
		}
	})
	return addresses[0], cmd.Process
}

// arguments make a server listen for S3 requests on the first address.
func arguments(name string, addresses []string) []string {
	if name == "MINIO" {
		return []string{"server", "--address", addresses[0], "data"}
	}
	host, ports := "", slices.Clone(addresses)
	for i, address := range addresses {
		host, ports[i], _ = net.SplitHostPort(address)
	}
	args := []string{
		"server", "-s3", "-dir=.", "-ip=" + host, "-master.peers=none", "-master.volumeSizeLimitMB=64", "-volume.max=32",
		"-s3.port.iceberg=0", "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock",
	}
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, "-"+part+".port="+ports[2*i], "-"+part+".port.grpc="+ports[2*i+1])
	}
	return args
}
