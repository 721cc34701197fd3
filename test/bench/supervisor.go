package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A seccomp filter hands a server's syncs to a supervisor, which responds when diskModel says so. Nothing is
// really synced. The supervisor only starts the writeback of the pages that it has charged, because the kernel
// then counts them again when they are next written to.

// onDiskMain becomes a server with a modeled disk. Its arguments are the profile's file, the disk's index,
// the data directory and the server's command line.
func onDiskMain(args []string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	runtime.LockOSThread() // The filter and these settings belong to the thread that calls exec.
	if err := errors.Join(unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0),
		unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0)); err != nil {
		return err
	}
	filter := diskFilter()
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	// Without WAIT_KILLABLE_RECV, each signal would restart a sync.
	calls, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("install the seccomp filter: %w", errno)
	}
	supervisor := exec.Command(self, "supervise", args[0], args[1], args[2], strconv.Itoa(os.Getpid()))
	supervisor.Stderr, supervisor.ExtraFiles = os.Stderr, []*os.File{os.NewFile(calls, "seccomp")}
	supervisor.Env = append(os.Environ(), "GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1")
	started := make(chan error)
	go func() { started <- supervisor.Start() }() // Another thread has no filter to pass on.
	if err := <-started; err != nil {
		return err
	}
	// Yama lets only a named process borrow our descriptors. The call fails where there is no Yama.
	_ = unix.Prctl(unix.PR_SET_PTRACER, uintptr(supervisor.Process.Pid), 0, 0, 0)
	return unix.Exec(args[3], args[3:], os.Environ())
}

// diskFilter selects syncs, and each pwrite that is aligned as O_DIRECT requires.
func diskFilter() []unix.SockFilter {
	const load, equal, anyBit = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ, unix.BPF_JMP | unix.BPF_JSET
	const buffer, count, unaligned = 24, 32, 511 // The first two are offsets in struct seccomp_data.
	return []unix.SockFilter{
		{Code: load},
		{Code: equal, K: unix.SYS_FSYNC, Jt: 9},
		{Code: equal, K: unix.SYS_FDATASYNC, Jt: 8},
		{Code: equal, K: unix.SYS_MSYNC, Jt: 7},
		{Code: equal, K: unix.SYS_SYNCFS, Jt: 6},
		{Code: equal, K: unix.SYS_SYNC_FILE_RANGE, Jt: 5},
		{Code: equal, K: unix.SYS_PWRITE64, Jf: 5},
		{Code: load, K: buffer},
		{Code: anyBit, K: unaligned, Jt: 3},
		{Code: load, K: count},
		{Code: anyBit, K: unaligned, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
}

// diskCall is the kernel's struct seccomp_notif.
type diskCall struct {
	id     uint64
	_      [2]uint32
	number int32
	_      uint32
	_      uint64
	args   [6]uint64
}

// diskResponse is the kernel's struct seccomp_notif_resp.
type diskResponse struct {
	id    uint64
	_     int64
	_     int32
	flags uint32
}

// heldCall is a call that waits for the modeled disk.
type heldCall struct {
	due      time.Duration
	response diskResponse
}

// supervisor is the disk of one server.
type supervisor struct {
	profile    *profileState
	state      *diskState
	model      diskModel
	dir        string
	pid, pidfd int
	held       []heldCall // by due time; at most one for each thread of the server
}

// seccompFD is where the supervisor inherits the filter's listener.
const seccompFD = 3

// superviseMain runs until the server has ended.
func superviseMain(args []string) error {
	profile, err := mapProfile(args[0])
	if err != nil {
		return err
	}
	index, errIndex := strconv.Atoi(args[1])
	pid, errPID := strconv.Atoi(args[3])
	pidfd, errOpen := unix.PidfdOpen(pid, 0)
	timer, errTimer := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, 0)
	if err := errors.Join(errIndex, errPID, errOpen, errTimer); err != nil {
		return err
	}
	s := &supervisor{profile: profile, state: &profile.disks[index], model: diskModel{latency: cloudSync}, dir: args[2], pid: pid, pidfd: pidfd}
	s.state.charged.Store(0)
	s.state.supervisor.Store(int64(os.Getpid()))
	wakePromptly()
	// The server's thread and ours then take turns on one core, which saves waking the other.
	_ = unix.IoctlSetInt(seccompFD, unix.SECCOMP_IOCTL_NOTIF_SET_FLAGS, unix.SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP)
	watched := []unix.PollFd{{Fd: seccompFD, Events: unix.POLLIN}, {Fd: int32(pidfd), Events: unix.POLLIN}, {Fd: int32(timer), Events: unix.POLLIN}}
	for began := time.Now(); ; {
		for s.state.hung.Load() && os.Getppid() == pid {
			time.Sleep(10 * time.Millisecond)
		}
		for len(s.held) > 0 && s.held[0].due <= time.Since(began) {
			_ = ioctl(seccompFD, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&s.held[0].response)) // The caller may have been killed.
			s.held = slices.Delete(s.held, 0, 1)
		}
		count := len(watched) - 1
		if len(s.held) > 0 {
			count++
			if err := setTimer(timer, s.held[0].due-time.Since(began)); err != nil {
				return err
			}
		}
		// A raw call does not wake the runtime's monitor thread, and there is no other goroutine to run.
		if _, _, errno := unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&watched[0])), uintptr(count), 0, 0, 0, 0); errno != 0 {
			continue
		}
		if watched[1].Revents != 0 || watched[0].Revents&unix.POLLHUP != 0 {
			return nil
		}
		var call diskCall
		if watched[0].Revents == 0 || ioctl(seccompFD, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call)) != nil {
			continue
		}
		held, err := s.handle(time.Since(began), call)
		if err != nil {
			return fmt.Errorf("model system call %d: %w", call.number, err)
		}
		at := len(s.held)
		for at > 0 && s.held[at-1].due > held.due {
			at--
		}
		s.held = slices.Insert(s.held, at, held)
	}
}

// handle charges a call's bytes, and decides when and how it returns.
func (s *supervisor) handle(now time.Duration, call diskCall) (heldCall, error) {
	s.model.bandwidth = s.profile.bandwidth.Load()
	defer func() { s.state.busyUntil.Store(time.Now().Add(s.model.free - now).UnixNano()) }()
	done, proceed := diskResponse{id: call.id}, diskResponse{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	if call.number == unix.SYS_SYNCFS {
		// The total includes pages that the kernel or another program has written back meanwhile.
		written, err := writtenBytes(s.pid)
		dirty := max(written-s.state.charged.Load(), 0)
		s.state.charged.Add(dirty)
		s.state.syncs.Add(1)
		writeBackTree(s.dir, unix.SYNC_FILE_RANGE_WRITE)
		return heldCall{s.model.syncAll(now, dirty), done}, err
	}
	fd, err := s.borrow(call)
	if errors.Is(err, unix.EBADF) || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESRCH) {
		return heldCall{now, proceed}, nil // There is no such file, so the kernel responds.
	} else if err != nil {
		return heldCall{}, err
	}
	defer unix.Close(fd)
	var file unix.Stat_t
	if err := unix.Fstat(fd, &file); err != nil {
		return heldCall{}, err
	}
	switch call.number {
	case unix.SYS_PWRITE64:
		flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
		if flags&unix.O_DIRECT == 0 {
			return heldCall{now, proceed}, err
		}
		size := int64(call.args[2])
		s.state.charged.Add(size)
		if flags&unix.O_DSYNC != 0 {
			s.state.syncs.Add(1)
			return heldCall{s.model.sync(now, file.Ino, size), proceed}, err
		}
		return heldCall{s.model.writeDirect(now, file.Ino, size), proceed}, err
	case unix.SYS_SYNC_FILE_RANGE:
		var dirty int64
		flags, due := call.args[3], now
		if flags&unix.SYNC_FILE_RANGE_WAIT_BEFORE != 0 {
			due = s.model.write(now, file.Ino, 0)
		}
		if flags&unix.SYNC_FILE_RANGE_WRITE != 0 {
			dirty, err = s.charge(fd, call.args[1], call.args[2])
		}
		passed := s.model.write(now, file.Ino, dirty)
		if flags&unix.SYNC_FILE_RANGE_WAIT_AFTER != 0 {
			due = passed + s.model.latency
		}
		return heldCall{due, done}, err
	default:
		dirty, err := s.charge(fd, 0, 0)
		s.state.syncs.Add(1)
		return heldCall{s.model.sync(now, file.Ino, dirty), done}, err
	}
}

// borrow returns a descriptor of the file that a call is about.
func (s *supervisor) borrow(call diskCall) (int, error) {
	if call.number != unix.SYS_MSYNC {
		return unix.PidfdGetfd(s.pidfd, int(call.args[0]), 0)
	}
	maps, err := unix.Open(fmt.Sprintf("/proc/%d/maps", s.pid), unix.O_RDONLY, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(maps)
	const procmapQuery = 0xc0686611 // PROCMAP_QUERY, since Linux 6.11
	var name [unix.PathMax]byte
	query := struct {
		size, _, address uint64
		_                [7]uint64
		nameSize, _      uint32
		name             *byte
		_                uint64
	}{size: 104, address: call.args[0], nameSize: unix.PathMax, name: &name[0]}
	if err := ioctl(maps, procmapQuery, unsafe.Pointer(&query)); err != nil {
		return 0, fmt.Errorf("find a mapped file, which needs Linux 6.11: %w", err)
	}
	return unix.Open(unix.ByteSliceToString(name[:]), unix.O_RDONLY, 0)
}

// charge returns the dirty bytes in a range of a file, and makes them clean. A length of 0 reaches to the end.
func (s *supervisor) charge(fd int, offset, length uint64) (int64, error) {
	var pages unix.Cachestat_t
	if err := unix.Cachestat(uint(fd), &unix.CachestatRange{Off: offset, Len: length}, &pages, 0); err != nil || pages.Dirty == 0 {
		return 0, err
	}
	dirty := int64(pages.Dirty) * int64(os.Getpagesize())
	s.state.charged.Add(dirty)
	return dirty, unix.SyncFileRange(fd, int64(offset), int64(length), unix.SYNC_FILE_RANGE_WRITE)
}

func ioctl(fd int, request uintptr, argument unsafe.Pointer) error {
	if _, _, errno := unix.RawSyscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(argument)); errno != 0 {
		return errno
	}
	return nil
}

// writeBackTree calls sync_file_range for the files of a running server, which may delete some meanwhile.
func writeBackTree(dir string, flags int) {
	_ = filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return nil
		}
		if fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0); err == nil {
			_ = unix.SyncFileRange(fd, 0, 0, flags)
			unix.Close(fd)
		}
		return nil
	})
}

// writtenBytes is what a process has written directly or made dirty, without dirty pages that it has deleted.
func writtenBytes(pid int) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return 0, err
	}
	var written, canceled int64
	_, rest, _ := bytes.Cut(text, []byte("\nwrite_bytes:"))
	_, err = fmt.Sscan(strings.Replace(string(rest), "cancelled_write_bytes:", "", 1), &written, &canceled)
	return written - canceled, err
}

// wakePromptly asks for the shortest time slice, with which this process preempts busy servers when it wakes.
// That needs no privilege. Kernels before 6.12 ignore it, and the profile's measured overhead is then higher.
func wakePromptly() {
	threads, _ := os.ReadDir("/proc/self/task")
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		if attributes, err := unix.SchedGetAttr(id, 0); err == nil {
			attributes.Runtime = uint64(100 * time.Microsecond)
			_ = unix.SchedSetAttr(id, attributes, 0)
		}
	}
}
