package node

import (
	"errors"
	"net"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/config"
)

// entrance is one of the addresses at which clients are listened to.
type entrance struct {
	net.Listener              // the socket
	front        net.Listener // what is served: the socket with what stands before it
	via          server.Via
	told         string // the address that is advertised for it
}

// Close implements net.Listener.
func (e *entrance) Close() error { return e.front.Close() }

// enter takes the addresses that a flag gives, all or none. front is what stands
// before each socket.
func enter(flag string, list []config.Listener, front func(net.Listener) net.Listener) (all []*entrance, err error) {
	for i, l := range list {
		bound, err := listen(flag, l.Listen)
		if err != nil {
			return nil, errors.Join(err, leave(all))
		}
		e := &entrance{Listener: bound, front: front(bound), told: advertised(l.Advertise, bound.Addr().String())}
		if l.Name != "" {
			e.via = server.Via{Name: l.Name, First: i == 0}
		}
		all = append(all, e)
	}
	return all, nil
}

func leave(all []*entrance) (err error) {
	for _, e := range all {
		err = errors.Join(err, e.Close())
	}
	return err
}

// byName are the advertised addresses of those that have names.
func byName(all []*entrance) map[string]string {
	m := make(map[string]string)
	for _, e := range all {
		if e.via.Name != "" {
			m[e.via.Name] = e.told
		}
	}
	return m
}
