package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/chroniklog/chronik/test/internal/relay"
	"github.com/chroniklog/chronik/test/loopback"
)

// The nominal figures of the cloud profile.
const (
	cloudRoundTrip = time.Millisecond
	cloudSync      = 2 * time.Millisecond
)

// profileState is in a file that the benchmark, a cluster's relay and its disk supervisors all map.
type profileState struct {
	bandwidth atomic.Int64 // of each disk, in bytes per second; 0 is unlimited
	links     [2 * clusterSize]relay.Link
	disks     [clusterSize]diskState
}

type diskState struct {
	supervisor atomic.Int64 // its process ID
	charged    atomic.Int64 // the part of the server's writtenBytes that has entered the queue
	syncs      atomic.Int64
	busyUntil  atomic.Int64 // Unix nanoseconds
	hung       atomic.Bool  // While it is set, no call returns.
}

func mapProfile(name string) (*profileState, error) {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	memory, err := unix.Mmap(int(f.Fd()), 0, int(unsafe.Sizeof(profileState{})), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	return (*profileState)(unsafe.Pointer(unsafe.SliceData(memory))), err
}

// profile gives one cluster the links and disks of a cloud. A nil profile leaves both as they are.
// Its disks begin without a bandwidth limit, so that setting up takes little time.
type profile struct {
	*profileState
	bench      *bench
	name, self string
	file       string   // of the state
	memory     *os.File // keeps that file
	dirs       [clusterSize]string
	relay      *process
}

func (b *bench) newProfile(name string) (*profile, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	// A file on the disk would be written back, and stall the processes that store to it.
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	p := &profile{bench: b, name: name, self: self, memory: os.NewFile(uintptr(fd), name)}
	p.file = filepath.Join("/proc", strconv.Itoa(os.Getpid()), "fd", strconv.Itoa(fd))
	if err := p.memory.Truncate(int64(unsafe.Sizeof(profileState{}))); err != nil {
		return nil, err
	}
	p.profileState, err = mapProfile(p.file)
	return p, err
}

// close ends the relay. The supervisors end with their servers.
func (p *profile) close() {
	p.relay.kill()
	p.memory.Close()
}

// link starts the relay, and returns for each address the one that other nodes must use.
func (p *profile) link(ctx context.Context, addresses []string) (advertised []string, err error) {
	if p == nil {
		return addresses, nil
	}
	args := []string{"relay", p.file}
	for _, address := range addresses {
		front, err := loopback.New().Address()
		if err != nil {
			return nil, err
		}
		advertised, args = append(advertised, front), append(args, front+"="+address)
	}
	p.setRoundTrip(cloudRoundTrip)
	if p.relay, err = p.bench.start(p.name+"-relay", "", p.self, args...); err != nil {
		return nil, err
	}
	return advertised, p.relay.listening(ctx, advertised[len(advertised)-1])
}

func (p *profile) setRoundTrip(roundTrip time.Duration) {
	for i := range p.links {
		p.links[i].RoundTrip.Store(int64(roundTrip))
	}
}

// onDisk returns m with a command line that runs it on modeled disk i, which holds dir.
func (p *profile) onDisk(i int, dir string, m member) member {
	if p == nil {
		return m
	}
	p.dirs[i] = dir
	m.binary, m.args = p.self, append([]string{"ondisk", p.file, strconv.Itoa(i), dir, m.binary}, m.args...)
	return m
}

// limit sets the bandwidth of the disks, which then are idle and owe nothing for what the nodes wrote before.
func (p *profile) limit(nodes []*process, bandwidth int64) error {
	for i, node := range nodes {
		time.Sleep(time.Until(time.Unix(0, p.disks[i].busyUntil.Load())))
		writeBackTree(p.dirs[i], unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
		written, err := writtenBytes(node.PID())
		if err != nil {
			return err
		}
		p.disks[i].charged.Store(written)
	}
	p.bandwidth.Store(bandwidth)
	return nil
}

// cpu is the CPU seconds of the relay and of the supervisors.
func (p *profile) cpu() (relay, supervisors float64) {
	for i := range p.disks {
		supervisors += threadsCPU(int(p.disks[i].supervisor.Load()))
	}
	return threadsCPU(p.relay.PID()), supervisors
}

// probes is the number of samples from which the profile's own latencies are taken.
const probes = 200

// quantiles calls step probes times, and returns the p50 and p99 of its duration in nanoseconds.
func quantiles(step func() error) ([2]float64, error) {
	took := make([]float64, probes)
	for i := range took {
		from := time.Now()
		if err := step(); err != nil {
			return [2]float64{}, err
		}
		took[i] = float64(time.Since(from))
	}
	slices.Sort(took)
	return [2]float64{took[probes/2], took[probes*99/100-1]}, nil
}

// diskProbe is what a plain program gets from a modeled disk.
type diskProbe struct {
	Sync, Direct [2]float64 // p50 and p99 of writing 4 KiB and syncing: appended, and overwritten with O_DIRECT
	Bytes        float64    // per second, when appending 1 MiB and syncing
}

func probeMain(args []string) error {
	f, err := os.Create(filepath.Join(args[0], "probe"))
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	block, err := unix.Mmap(-1, 0, 4<<10, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return err
	}
	var r diskProbe
	var offset int64
	step := func() error {
		_, err := f.WriteAt(block, offset)
		offset += int64(len(block))
		return errors.Join(err, unix.Fdatasync(int(f.Fd())))
	}
	if r.Sync, err = quantiles(step); err != nil {
		return err
	}
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_DIRECT); err != nil {
		return err
	}
	offset = 0
	if r.Direct, err = quantiles(step); err != nil {
		return err
	}
	large, err := measureDisk(args[0], 1<<20, 500*time.Millisecond)
	r.Bytes = large.bytes
	return errors.Join(err, json.NewEncoder(os.Stdout).Encode(r))
}

// probeProfile measures a link and a disk of the profile without any server.
func (b *bench) probeProfile(ctx context.Context, bandwidth int64) (roundTrip [2]float64, disk diskProbe, err error) {
	p, err := b.newProfile("probe")
	if err != nil {
		return roundTrip, disk, err
	}
	defer p.close()
	p.bandwidth.Store(bandwidth)
	if err := child(ctx, &disk, p.onDisk(0, b.dir, member{binary: p.self, args: []string{"probe", b.dir}}).args...); err != nil {
		return roundTrip, disk, err
	}
	echo, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		return roundTrip, disk, err
	}
	defer echo.Close()
	go func() {
		for conn, err := echo.Accept(); err == nil; conn, err = echo.Accept() {
			_, _ = io.Copy(struct{ io.Writer }{conn}, struct{ io.Reader }{conn}) // The prober reports failures.
			conn.Close()
		}
	}()
	advertised, err := p.link(ctx, []string{echo.Addr().String()})
	if err != nil {
		return roundTrip, disk, err
	}
	conn, err := net.Dial("tcp4", advertised[0])
	if err != nil {
		return roundTrip, disk, err
	}
	defer conn.Close()
	message := make([]byte, smallValue)
	roundTrip, err = quantiles(func() error {
		if _, err := conn.Write(message); err != nil {
			return err
		}
		_, err := io.ReadFull(conn, message)
		return err
	})
	return roundTrip, disk, err
}
