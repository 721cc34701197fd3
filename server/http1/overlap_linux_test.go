package http1

import (
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func TestGroupsTakeTurns(t *testing.T) {
	for conns, want := range map[int][]int{5: {5}, 12: {8, 4}, 64: {32, 32}, 65: {33, 32}} {
		x := new(loop)
		for range conns {
			x.unread = append(x.unread, new(loopConn))
		}
		all := slices.Clone(x.unread)
		var served []*loopConn
		var sizes []int
		for len(x.unread) > 0 {
			x.runnable, x.unread = x.unread, nil
			x.limitGroup(conns)
			served, sizes = append(served, x.runnable...), append(sizes, len(x.runnable))
		}
		if !slices.Equal(sizes, want) || !slices.Equal(served, all) {
			t.Errorf("%d connections form groups of %v, want %v in their order", conns, sizes, want)
		}
	}
}

func TestInputWakesAWaitingLoop(t *testing.T) {
	x := &loop{l: new(Listener)}
	var err error
	if x.epollFD, err = unix.EpollCreate1(0); err != nil {
		t.Fatal(err)
	}
	defer unix.Close(x.epollFD)
	socket, err := unix.Eventfd(0, 0)
	if err == nil {
		err = unix.EpollCtl(x.epollFD, unix.EPOLL_CTL_ADD, socket, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLET})
	}
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(socket)
	x.watchInput()
	<-x.input.ready // the watcher signals once at its start
	for range 3 {
		x.input.set(x.epollFD, unix.EPOLLIN)
		if _, err := unix.Write(socket, []byte{1, 7: 0}); err != nil {
			t.Fatal(err)
		}
		<-x.input.ready
		x.input.set(x.epollFD, 0)
		if n := x.epollWait(0); n != 1 {
			t.Fatalf("the loop finds %d events, want 1", n)
		}
	}
	_ = x.input.file.Close()
	x.l.work.Wait()
}
