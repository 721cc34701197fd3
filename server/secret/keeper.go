package secret

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// reloadEvery is how often the files are looked at.
const reloadEvery = 10 * time.Second

// Options of a Keeper. File is required.
type Options struct {
	// File is the secret file.
	File string
	// Cert and Key are shown to clients instead of certificates that are made.
	Cert, Key string
	// ClientCA has the CAs of certificates that clients may show.
	ClientCA string
	// PeerCA and PeerName are accepted between nodes, too; PeerCert and PeerKey are
	// shown there instead of a certificate that is made.
	PeerCert, PeerKey, PeerCA, PeerName string
	// Hosts are the names and addresses under which clients know the node.
	Hosts  []string
	Now    func() time.Time // nil: time.Now
	Logger *slog.Logger     // nil: discards
}

// Keeper has the secret file in force, and what belongs to it, and reads them
// again when they change.
type Keeper struct {
	o     Options
	state atomic.Pointer[state]
	// rejected counts the files that the last reload could not use.
	rejected atomic.Int64
	// namelessAt is when a client certificate without a name was last logged, in Unix seconds.
	namelessAt atomic.Int64

	mu      sync.Mutex      // held while files are read
	before  []*Keys         // that were in force, newest first
	refused map[string]bool // what was logged of the files as they are
	watch   Watch
	stop    chan struct{}
	done    sync.WaitGroup
}

// Watch is what a Keeper asks and tells while it runs.
type Watch struct {
	// Peers are the TLS connections with other nodes. A file that would accept
	// none of them is not taken.
	Peers func() []tls.ConnectionState
	// Changed is called after something else was taken: open connections are to be
	// judged anew.
	Changed func()
}

// Open reads the files. What can't be used is an error now.
func Open(o Options) (*Keeper, error) {
	if o.Now == nil {
		o.Now = time.Now
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	k := &Keeper{o: o, refused: map[string]bool{}, stop: make(chan struct{})}
	f, errs := o.read(files{})
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	k.keepValid(&f, files{}) // there is nothing to keep: it only logs
	s, err := k.build(f)
	if err != nil {
		return nil, err
	}
	k.state.Store(s)
	if len(Retired(o.File, f.keys.value)) > 0 {
		o.Logger.Warn(stillTrusted, "ca", caFile(o.File))
	}
	return k, nil
}

// Start looks at the files again and again until Close. It is called once.
func (k *Keeper) Start(w Watch) {
	k.mu.Lock()
	k.watch = w
	k.mu.Unlock()
	k.done.Go(func() {
		t := time.NewTicker(reloadEvery)
		defer t.Stop()
		for {
			select {
			case <-t.C:
				_ = k.Reload() // it has logged why
			case <-k.stop:
				return
			}
		}
	})
}

// Close ends what Start began.
func (k *Keeper) Close() error {
	select {
	case <-k.stop:
	default:
		close(k.stop)
	}
	k.done.Wait()
	return nil
}

// Reload reads the files now. What can't be used is logged once and returned;
// then what was in force stays.
func (k *Keeper) Reload() error {
	k.mu.Lock()
	changed, err := k.reload()
	tell := k.watch.Changed
	k.mu.Unlock()
	if changed && tell != nil {
		tell()
	}
	return err
}

func (k *Keeper) reload() (changed bool, err error) {
	old := k.state.Load()
	f, errs := k.o.read(old.files)
	errs = append(errs, k.keepValid(&f, old.files)...)
	if f.keys.value != old.keys.value {
		if err := k.cuts(f); err != nil {
			errs = append(errs, err)
			f.keys = old.keys
		}
	}
	if !f.same(old.files) {
		s, err := k.build(f)
		if err == nil {
			k.take(s)
			changed = true
		}
		errs = append(errs, err)
	}
	refused := map[string]bool{}
	for _, err := range errs {
		if err == nil {
			continue
		}
		if refused[err.Error()] = true; !k.refused[err.Error()] {
			k.o.Logger.Error("a file is not taken, what is in force stays", "error", err)
		}
	}
	k.refused = refused
	k.rejected.Store(int64(len(refused)))
	return changed, errors.Join(errs...)
}

// Rejected is the number of files that the last reload could not use.
func (k *Keeper) Rejected() int { return int(k.rejected.Load()) }

// take puts a state in force.
func (k *Keeper) take(s *state) {
	old, keys := k.state.Load().keys.value, s.keys.value
	if keys != old {
		k.before = append([]*Keys{old}, k.before...)
		k.before = k.known(keys)[1:]
		k.retire(old, keys)
	}
	k.state.Store(s)
	k.o.Logger.Info("changed certificates are in force", "signs_with", Fingerprint(keys.ca), "accepts", len(keys.accepted),
		"revoked_clients", s.clientCA.value.revocations(), "revoked_peers", s.peerCA.value.revocations())
}

// cuts is an error if a secret file would accept no other node with which there
// are connections.
func (k *Keeper) cuts(f files) error {
	if k.watch.Peers == nil {
		return nil
	}
	peers := k.watch.Peers()
	accepted := func(p tls.ConnectionState) bool { return k.judgePeer(f, p) == nil }
	if len(peers) == 0 || slices.ContainsFunc(peers, accepted) {
		return nil
	}
	return fmt.Errorf("secret file: %s %w", k.o.File, fault("it would reject all other nodes: "+
		"first give all nodes the intermediate files (chronik secret rotate), or restart all of them with this file"))
}

// known are the keys whose CA is accepted, the one in force first.
func (k *Keeper) known(now *Keys) []*Keys {
	list := []*Keys{now}
	for _, b := range k.before {
		same := func(o *Keys) bool { return o.key.Equal(b.key) }
		if now.accepts(b.ca) && !slices.ContainsFunc(list, same) {
			list = append(list, b)
		}
	}
	return list
}

// Keys are those whose CA is accepted and whose private key is at hand: that of
// the file, and those that this process has read before. Sign with the first.
func (k *Keeper) Keys() []*Keys {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.known(k.state.Load().keys.value)
}

// CAPool has the CA certificates that the file accepts.
func (k *Keeper) CAPool() *x509.CertPool { return pool(k.state.Load().keys.value.accepted) }

// Ends tells when the certificates end that nobody makes anew, by whose they are:
// "ca", "client" and "peer".
func (k *Keeper) Ends() map[string]time.Time {
	s := k.state.Load()
	ends := map[string]time.Time{"ca": s.keys.value.ca.NotAfter}
	for of, c := range map[string]*tls.Certificate{"client": s.own.value, "peer": s.ownPeer.value} {
		if c != nil {
			ends[of] = c.Leaf.NotAfter
		}
	}
	return ends
}
