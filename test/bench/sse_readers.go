package main

import (
	"bytes"
	"errors"
	"fmt"
	"net"

	"golang.org/x/sys/unix"
)

// sseMarker occurs once in each record, and nowhere else in a stream. A single byte cannot be
// split between two reads.
const sseMarker = "~"

// sseTimeout is how long, in milliseconds, all readers together may receive nothing.
const sseTimeout = 30_000

// sseReaders are open event streams, which one thread reads over epoll.
type sseReaders struct {
	poll   int
	fds    []int
	events []unix.EpollEvent
	buffer []byte
	first  []byte // what the first reader has received during the last await
}

// openReaders returns when the server has responded to all n requests. "{}" in the path stands for the number of the reader.
func openReaders(address, path string, n int) (_ *sseReaders, err error) {
	to, err := net.ResolveTCPAddr("tcp4", address)
	if err != nil {
		return nil, err
	}
	s := &sseReaders{events: make([]unix.EpollEvent, 512), buffer: make([]byte, 64<<10)}
	if s.poll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return nil, err
	}
	request := requestMaker(loadPlan{Address: address, Path: path, Modulo: n}, nil)
	const burst = 100 // below any listen backlog
	for len(s.fds) < n && err == nil {
		from := len(s.fds)
		for i := from; i < min(from+burst, n) && err == nil; i++ {
			err = s.connect(&unix.SockaddrInet4{Port: to.Port, Addr: [4]byte(to.IP.To4())}, request(nil, int64(i)))
		}
		for i := from; i < len(s.fds) && err == nil; i++ {
			err = s.checkStatus(s.fds[i])
		}
	}
	if err != nil {
		s.close()
		return nil, fmt.Errorf("open %d readers of %s: %w", n, path, err)
	}
	return s, nil
}

func (s *sseReaders) connect(to unix.Sockaddr, request []byte) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	s.fds = append(s.fds, fd)
	if err := unix.Connect(fd, to); err != nil {
		return err
	}
	_, err = unix.Write(fd, request)
	return errors.Join(err,
		unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}), // no TIME_WAIT, which would use up the ports
		unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Sec: sseTimeout / 1000}),
		unix.EpollCtl(s.poll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(fd)}))
}

func (s *sseReaders) checkStatus(fd int) error {
	text, err := s.read(fd)
	if err == nil && !bytes.HasPrefix(text, []byte("HTTP/1.1 200")) {
		err = fmt.Errorf("response %.200q", text)
	}
	return err
}

func (s *sseReaders) read(fd int) ([]byte, error) {
	for {
		switch n, err := unix.Read(fd, s.buffer); {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return nil, err
		case n == 0:
			return nil, errors.New("the server closed a stream")
		default:
			return s.buffer[:n], nil
		}
	}
}

// await reads until the readers have received the given number of records each.
func (s *sseReaders) await(records int) error {
	s.first = s.first[:0]
	missing := records * len(s.fds)
	for missing > 0 {
		n, err := unix.EpollWait(s.poll, s.events, sseTimeout)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return err
		case n == 0:
			return fmt.Errorf("%d deliveries did not arrive", missing)
		}
		for _, event := range s.events[:n] {
			text, err := s.read(int(event.Fd))
			if err != nil {
				return err
			}
			if missing -= bytes.Count(text, []byte(sseMarker)); int(event.Fd) == s.fds[0] {
				s.first = append(s.first, text...)
			}
		}
	}
	if missing < 0 {
		return fmt.Errorf("%d deliveries too many", -missing)
	}
	return nil
}

// lastEvent returns the last event with records that the first reader has received.
func (s *sseReaders) lastEvent() ([]byte, error) {
	if start := bytes.LastIndex(s.first, []byte("event: records")); start >= 0 {
		if event, _, ok := bytes.Cut(s.first[start:], []byte("\n\n")); ok {
			return append(bytes.Clone(event), "\n\n"...), nil
		}
	}
	return nil, fmt.Errorf("no complete event in %.200q", s.first)
}

func (s *sseReaders) close() {
	for _, fd := range s.fds {
		unix.Close(fd)
	}
	unix.Close(s.poll)
}
