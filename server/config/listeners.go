package config

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// Listener is an address that a node listens on for clients, and the one that
// they are told. Clients that came in by a listener are told what the other
// nodes advertise for the same name.
type Listener struct {
	Name      string // in upper case; empty for a single one that needs none
	Listen    string // HOST:PORT
	Advertise string // HOST:PORT; empty: the address that is listened on
}

// HTTPListeners are those of the HTTP API, at least one.
func (c *Config) HTTPListeners() ([]Listener, error) {
	return listeners("http", c.HTTP, c.HTTPAdvertise)
}

// KafkaListeners are those for Kafka clients, at least one.
func (c *Config) KafkaListeners() ([]Listener, error) {
	return listeners("kafka", c.Kafka, c.KafkaAdvertise)
}

// listeners joins the two lists of a flag and its -advertise. As in Kafka's
// listeners and advertised.listeners, entries are NAME://HOST:PORT; the first
// can do without a name.
func listeners(flag, listen, advertise string) (list []Listener, err error) {
	listens, err := named(flag, listen)
	if err != nil {
		return nil, err
	}
	for _, l := range listens {
		list = append(list, Listener{Name: l.name, Listen: l.address})
	}
	if advertise == "" {
		return list, nil
	}
	flag += "-advertise"
	told, err := named(flag, advertise)
	if err != nil {
		return nil, err
	}
	for _, a := range told {
		at := slices.IndexFunc(list, func(l Listener) bool { return l.Name == a.name })
		if a.name == "" { // one address without a name is the first listener's
			at = 0
		}
		if port, isURL := schemePort(a.name); isURL && flag == "http-advertise" {
			a.address = withPort(strings.TrimSuffix(a.address, "/"), port)
			if at < 0 && list[0].Name == "" {
				if at = 0; a.name == "HTTPS" { // this name makes URLs https
					list[0].Name = a.name
				}
			}
		}
		if at < 0 {
			return nil, invalid(flag, "there is no listener %q: --%s has %s", a.name,
				strings.TrimSuffix(flag, "-advertise"), names(list))
		}
		if list[at].Advertise != "" {
			return nil, invalid(flag, "the first listener has two addresses, %s and %s", list[at].Advertise, a.address)
		}
		list[at].Advertise = a.address
	}
	return list, nil
}

// schemePort is the default port for a listener name that is also a URL scheme.
func schemePort(name string) (port string, ok bool) {
	port, ok = map[string]string{"HTTP": "80", "HTTPS": "443"}[name]
	return port, ok
}

// withPort adds a port to the host of a URL that has none.
func withPort(address, port string) string {
	if strings.Contains(address, "/") || strings.LastIndex(address, ":") > strings.LastIndex(address, "]") {
		return address
	}
	return address + ":" + port
}

// validateListeners judges the two lists of a flag and its -advertise, with the
// addresses in them.
func (c *Config) validateListeners(flag, listen, advertise string) error {
	list, err := listeners(flag, listen, advertise)
	faults := []error{err}
	for _, l := range list {
		faults = append(faults, c.validateListen(flag, l.Listen), validateAdvertise(flag+"-advertise", l.Advertise))
	}
	return errors.Join(faults...)
}

type namedAddress struct{ name, address string }

var listenerName = regexp.MustCompile(`^[A-Z0-9][A-Z0-9_.-]{0,63}$`)

// named splits a list of addresses, of which all but the first have names.
func named(flag, text string) (list []namedAddress, err error) {
	items := textinput.List(text)
	if len(items) == 0 {
		items = []string{""} // for validation to reject, or to mean the default
	}
	for i, item := range items {
		name, address, found := strings.Cut(item, "://")
		if !found {
			name, address = "", name
		}
		name = strings.ToUpper(name)
		switch {
		case !found && i > 0:
			return nil, invalid(flag, "%q needs a name, because there are several listeners: use NAME://HOST:PORT", address)
		case found && !listenerName.MatchString(name):
			return nil, invalid(flag, "%q is not a valid listener name: use letters, digits, - and _, such as EXTERNAL", name)
		case slices.ContainsFunc(list, func(l namedAddress) bool { return l.name == name }):
			return nil, invalid(flag, "the listener %s appears twice", name)
		}
		list = append(list, namedAddress{name, address})
	}
	return list, nil
}

// names shows the names of listeners.
func names(list []Listener) string {
	var all []string
	for _, l := range list {
		if l.Name != "" {
			all = append(all, l.Name)
		}
	}
	if len(all) == 0 {
		return "one without a name"
	}
	return strings.Join(all, ", ")
}
