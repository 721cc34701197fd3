package txn_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/test/long"
)

// A world of one transactional id: its coordinator, which is the real one, two
// partitions and two clients, of which the second takes the id over at any time.
// A client writes a record to both partitions and commits; the first does so
// twice. A message may arrive at any time after it was sent, also when its sender
// has given it up.

// safeguards are what the world does for its promises. Those of the coordinator are in
// its Mutation; the others are what its neighbours owe it.
type safeguards struct {
	txn.Mutation
	noCite      bool  // a repeated marker is "done" though the first one is not committed
	noNumber    bool  // a partition writes markers that are not newer than its last one
	noEmpty     bool  // no marker is written where the transaction left no data
	noKeep      bool  // a partition forgets a producer of which something may be on its way
	noYes       bool  // a coordinator's yes holds whatever markers came meanwhile
	noSame      bool  // an orphan is aborted though it is not the transaction that was asked about
	noConfirm   bool  // who knows no transaction has not confirmed that he is the coordinator
	first, next kind  // of the clients
	newer       uint8 // the client whose connections were accepted after the other's
}

type kind uint8

const (
	classic kind = iota
	v2
	web // requests of the server's own, under one id of a client's
)

// What a client asks for.
const (
	start uint8 = iota
	again
	add
	write0
	write1
	commit
	abort
	over
)

var verbs = [...]string{
	"InitProducerId", "InitProducerId with pid", "Add or begin", "Produce to 0", "Produce to 1", "commit", "abort", "",
}

// message is a request. tag is its transaction: for checks, and in place of sequence
// numbers.
type message struct {
	do, who, tag, conn uint8
	epoch              int8
}

func (m message) writes() bool { return m.do == write0 || m.do == write1 }

func (m message) String() string {
	return fmt.Sprintf("%s, client %d, transaction %d, epoch %d, connection %d", verbs[m.do], m.who, m.tag, m.epoch, m.conn)
}

// decision is a Prepare record.
type decision struct {
	parts, tag, fate uint8 // fate: 1 commit, 2 abort
	epoch            int8
}

// entry of a partition's log: a batch, or a marker (num > 0).
type entry struct {
	tag, num, fate uint8
	epoch          int8
}

type partition struct {
	log          [16]entry
	n, hw        uint8
	forgot, past uint8   // the producer is known from forgot on; markers up to past can't arrive any more
	wait         message // a batch that waits for the coordinator
	yes          uint8   // 1 + number in its yes
	orphan       uint8   // 1 + first offset of the transaction that coordinators are asked about
	unknown      bool    // nobody knows it
}

// world is a value: a step works on a copy.
type world struct {
	rules    *safeguards
	p        [2]partition
	co, old  *txn.Txn // old: what a deposed coordinator remembers
	prepared *txn.Txn // the last Prepare record
	tag      uint8    // of the transaction that is open
	ends     [8]decision
	num      uint8 // Prepare records so far
	c        [2]message
	net      [5]message
	told     [4]uint8 // fate by tag
	answered [2]uint8 // requests of the web, by the client's id
	faults   uint8
	wrong    string
}

func newWorld(rules *safeguards) *world {
	w := &world{rules: rules, faults: 2, co: &txn.Txn{
		ID: "id", Producer: txn.Producer{ID: 1}, Next: -1, Previous: -1, Timeout: 1,
	}}
	for who, k := range []kind{rules.first, rules.next} {
		w.c[who] = message{do: [...]uint8{start, start, add}[k], who: uint8(who), tag: uint8(1 + 2*who), conn: 1, epoch: -2}
		w.send(w.c[who])
	}
	return w
}

func (w *world) kind(who uint8) kind { return [...]kind{w.rules.first, w.rules.next}[who] }

func (w *world) fail(is bool, what string) {
	if is && w.wrong == "" {
		w.wrong = what
	}
}

// known is what a partition derives from its log of the producer; open is where
// its transaction begins, or -1.
func (p *partition) known() (epoch int8, num uint8, open int) {
	epoch, open = -1, -1
	for i, e := range p.log[p.forgot:p.n] {
		if epoch = max(epoch, e.epoch); e.num > 0 {
			num, open = e.num, -1
		} else if open < 0 {
			open = i + int(p.forgot)
		}
	}
	return epoch, num, open
}

// read is what readers see: the last stable offset and the fate of each batch
// below it.
func (p *partition) read() (lso int, fates [16]uint8) {
	fate := uint8(0)
	lso = int(p.hw)
	for i := lso - 1; i >= 0; i-- {
		if p.log[i].num > 0 {
			fate = p.log[i].fate
		} else if fates[i] = fate; fate == 0 {
			lso = i
		}
	}
	return lso, fates
}

func (p *partition) append(e entry) { p.log[p.n] = e; p.n++ }

func has(t *txn.Txn, at int) bool {
	return t != nil && t.Has(txn.Open{ProducerID: 1, Partition: txn.Partition{Topic: "t", Partition: int32(at)}})
}

func (w *world) send(m message) {
	if m.do != over && !slices.Contains(w.net[:], m) {
		w.net[slices.Index(w.net[:], message{})] = m
	}
}

// answer brings a client on, unless it has given the request up.
func (w *world) answer(m message, do uint8, epoch int8) {
	c, k := &w.c[m.who], w.kind(m.who)
	if *c != m || slices.Contains(w.net[:], m) { // or it is held
		return
	}
	if m.do >= commit && do == start { // its transaction is ended
		w.told[m.tag], do = m.do-write1, over
		if m.tag == 1 { // classic clients ask for a new epoch after an abort
			c.tag, do = 2, [...]uint8{add - m.do/abort, write0, add}[k]
		}
	}
	c.do, c.epoch = do, epoch
	other := w.c[1-m.who]
	w.fail(k != web && do != over && other.do != over && other.epoch == epoch, "two clients hold one epoch")
	w.send(*c)
}

// judge has the coordinator judge an event, and writes its record.
func (w *world) judge(now int64, ev txn.Event, tag uint8) txn.Outcome {
	rules := txn.Rules{Mutation: w.rules.Mutation}
	o := rules.Step(w.co, now, 1, ev)
	if o.Next == nil {
		return o
	}
	next := *o.Next
	if next.Changed, w.co = 0, &next; !o.Write {
		return o
	}
	if next.State == txn.Ongoing {
		w.tag = tag
	}
	if !next.State.Preparing() { // between the last end and the next one
		next.Number.Offset = 2*int64(w.num) + 1
		return o
	}
	d := decision{tag: w.tag, fate: 2, epoch: int8(next.Producer.Epoch)}
	if next.State.Commits() {
		d.fate = 1
	}
	for _, p := range next.Partitions {
		d.parts |= 1 << p.Partition
	}
	w.ends[w.num] = d
	w.num++
	next.Number.Offset = 2 * int64(w.num)
	w.prepared = w.co
	return o
}

func both() []txn.Partition { return []txn.Partition{{Topic: "t"}, {Topic: "t", Partition: 1}} }

// take is a message that arrives. What is held goes back to where it came from.
func (w *world) take(m message) {
	k, producer, conn := w.kind(m.who), txn.Producer{ID: 1, Epoch: int16(m.epoch)}, uint64(m.conn)
	if m.who == w.rules.newer {
		conn += 100
	}
	var ev txn.Event
	next := [...]uint8{[...]uint8{add, write0, add}[k], [...]uint8{add, write0, add}[k], write0, 0, 0, start, start}[m.do]
	switch {
	case m.writes():
		w.produce(m, &w.p[m.do-write0], false)
		return
	case k == web && m.do == add && w.answered[m.tag%2] > 0: // a repeat: the first answer
		w.answer(m, over, int8(w.co.Producer.Epoch))
		return
	case m.do == start:
		ev = txn.Init{Producer: txn.NoProducer, Timeout: 1, Conn: conn}
	case m.do == again:
		ev = txn.Init{Producer: producer, Timeout: 1, Conn: conn}
	case k == web && m.do == add:
		ev = txn.Begin{Partitions: both(), Timeout: 1}
	case m.do == add:
		ev = txn.Add{Producer: producer, Partitions: both(), V2: k == v2, Conn: conn}
	default:
		ev = txn.End{Producer: producer, Commit: m.do == commit, V2: k != classic, Conn: conn}
	}
	before, tag := w.co, w.tag
	o := w.judge(0, ev, m.tag)
	if before.State == txn.Ongoing && w.co.State.Preparing() {
		w.fail(m.do == again && producer != before.Producer, "a fenced producer aborted its successor's transaction")
		w.fail(m.do >= commit && m.tag != tag, "an EndTxn ended another transaction")
		if k == web && m.do == commit {
			w.answered[m.tag%2] = m.tag // in one batch with the record
		}
	}
	switch {
	case o.Held:
		w.send(m)
		return
	case o.Err == txn.ErrOldConnection:
		return
	case o.Err != nil && k == web: // it was aborted: from the beginning
		next = add
	case o.Err != nil:
		next = over
	}
	w.answer(m, next, int8(o.Producer.Epoch))
}

// produce is a batch at its partition's leader; yes: the coordinator knows its
// transaction.
func (w *world) produce(m message, p *partition, yes bool) {
	switch epoch, _, open := p.known(); {
	case slices.Contains(p.log[p.forgot:p.n], entry{tag: m.tag, epoch: m.epoch}): // a repeat
	case m.epoch < epoch:
		w.answer(m, abort, m.epoch)
	case yes || w.kind(m.who) == web || open >= 0 && m.epoch == epoch:
		p.append(entry{tag: m.tag, epoch: m.epoch})
	case p.wait != message{}:
		w.send(m)
	default:
		p.wait, p.yes = m, 0
	}
}

// ask the coordinator, or one that is deposed, about the batch that waits at a
// partition.
func (w *world) ask(at int, t *txn.Txn) {
	p, m := &w.p[at], w.p[at].wait
	producer, list := txn.Producer{ID: 1, Epoch: int16(m.epoch)}, both()[at:at+1]
	var o txn.Outcome
	if w.kind(m.who) == v2 {
		o = w.judge(0, txn.Add{Producer: producer, Partitions: list, V2: true}, m.tag)
		t = w.co
	} else {
		o = (&txn.Rules{}).Step(t, 0, -1, txn.Verify{Producer: producer, Partitions: list})
	}
	if p.yes = uint8(t.Number.Offset) + 1; o.Err != nil {
		p.wait, p.yes = message{}, 0
		w.answer(m, abort, m.epoch)
	}
}

// admitted: a yes has come. The leader looks again, and asks again if it is void.
func (w *world) admitted(p *partition) {
	_, num, _ := p.known()
	if m := p.wait; w.rules.noYes || 2*num < p.yes {
		p.wait = message{}
		w.produce(m, p, true)
	}
	p.yes = 0
}

func (w *world) marker(i, at int) {
	p, m := &w.p[at], w.ends[i]
	epoch, num, open := p.known()
	if m.parts>>at&1 == 0 || i < int(p.past) || !w.rules.noNumber && int(num) > i || m.epoch < epoch ||
		w.rules.noEmpty && open < 0 || p.n > 12 {
		return
	}
	w.fail(open >= 0 && p.log[max(open, 0)].tag != m.tag, "a marker ended another transaction")
	p.append(entry{tag: m.tag, num: uint8(i + 1), fate: m.fate, epoch: m.epoch})
}

// written tells whether each partition has said "done" to the last markers.
func (w *world) written() bool {
	for at, p := range w.p {
		_, _, open := p.known()
		if !w.rules.noCite {
			p.n = p.hw
		}
		if _, num, _ := p.known(); has(w.co, at) && max(num, p.past) < w.num && (!w.rules.noEmpty || open >= 0) {
			return false
		}
	}
	return w.co.State.Preparing()
}

// cut: the next leader has what is committed; who waits for the last one sends
// again.
func (w *world) cut(at int) {
	p := &w.p[at]
	clear(p.log[p.hw:])
	*p = partition{log: p.log, n: p.hw, hw: p.hw, forgot: p.forgot, past: p.past}
	for _, c := range w.c {
		if c.do == write0+uint8(at) {
			w.send(c)
		}
	}
}

// step is something that may happen next.
type step struct {
	what   string
	about  any
	faults uint8
	do     func(*world)
}

func (s step) String() string { return strings.TrimSpace(fmt.Sprintln(s.what, s.about)) }

// after is the world after a step; ok is false if it changes nothing.
func (w *world) after(s step) (next world, ok bool) {
	next = *w
	if s.do(&next); next == *w {
		return next, false // held
	}
	next.faults -= s.faults
	for _, c := range next.c { // writes are acknowledged when they are committed
		p := &next.p[c.do&1^1]
		done := c.writes() && p.wait != c && !slices.Contains(next.net[:], c)
		if done && slices.Contains(p.log[:p.hw], entry{tag: c.tag, epoch: c.epoch}) {
			next.answer(c, c.do+1, c.epoch)
		}
	}
	slices.SortFunc(next.net[:], func(a, b message) int {
		return cmp.Or(int(b.conn)-int(a.conn), int(b.do)-int(a.do), int(b.who)-int(a.who), int(b.tag)-int(a.tag))
	})
	return next, true
}

// steps are what may happen next.
func (w *world) steps() (list []step) {
	may := func(can bool, faults uint8, what string, about any, do func(*world)) {
		if can && w.faults >= faults {
			list = append(list, step{what, about, faults, do})
		}
	}
	for i, m := range w.net {
		may(m != message{}, 0, "arrives:", m, func(n *world) { n.net[i] = message{}; n.take(m) })
	}
	for who, c := range w.c {
		for _, then := range []uint8{c.do, abort} {
			may(c.do != over && (then == c.do || c.writes()), 1, "no answer; over a new connection comes "+verbs[then]+":", c,
				func(n *world) { n.c[who].conn++; n.c[who].do = then; n.send(n.c[who]) })
		}
	}
	for at := range w.p {
		w.stepsOf(at, may)
	}
	may(w.written(), 0, "all markers are written: Complete", "", func(n *world) { n.judge(0, txn.Marked{Number: n.co.Number}, 0) })
	may(w.co.State == txn.Ongoing, 1, "the transaction times out", "", func(n *world) { n.judge(1<<40, txn.Expire{}, 0) })
	may(true, 1, "another coordinator", "", func(n *world) { n.old = w.co })
	may(w.co.State > txn.PrepareAbort && w.prepared != nil, 1, "another coordinator, without Complete", "",
		func(n *world) { n.old, n.co = w.co, w.prepared })
	return list
}

func (w *world) stepsOf(at int, may func(can bool, faults uint8, what string, about any, do func(*world))) {
	p := &w.p[at]
	_, _, open := p.known()
	asks := p.wait != message{} && p.yes == 0
	idle := open < 0 && !has(w.co, at) && p.hw == p.n && p.forgot < p.n
	calm := p.wait == message{} && !slices.ContainsFunc(w.net[:], func(m message) bool { return m.do == write0+uint8(at) })
	unknown := !has(w.co, at) || w.rules.noConfirm && w.old != nil && !has(w.old, at)
	may(p.hw < p.n, 0, "all replicas have partition", at, func(n *world) { n.p[at].hw = p.n })
	may(p.hw < p.n, 1, "the leader is lost, with what only it had of partition", at, func(n *world) { n.cut(at) })
	may(idle && (calm || w.rules.noKeep), 1, "the producer is forgotten by partition", at,
		func(n *world) { n.p[at].forgot, n.p[at].past = p.n, w.num })
	may(asks && !w.co.State.Preparing(), 0, "the coordinator is asked by partition", at, func(n *world) { n.ask(at, n.co) })
	may(asks && w.old != nil && w.old.State == txn.Ongoing && w.kind(p.wait.who) != v2, 0,
		"a deposed coordinator is asked by partition", at, func(n *world) { n.ask(at, n.old) })
	may(p.yes > 0, 0, "the yes is at partition", at, func(n *world) { n.admitted(&n.p[at]) })
	may(open >= 0 && p.orphan == 0, 1, "coordinators are asked who knows what is open in partition", at,
		func(n *world) { n.p[at].orphan = uint8(open + 1) })
	may(p.orphan > 0 && unknown, 0, "nobody knows it, partition", at, func(n *world) { n.p[at].unknown = true })
	may(p.unknown && open >= 0 && (open+1 == int(p.orphan) || w.rules.noSame), 0, "the orphan is aborted in partition", at,
		func(n *world) { n.fail(true, "a live transaction was taken for one") })
	for i := range int(w.num) {
		may(true, 0, "a marker arrives at partition", at, func(n *world) { n.marker(i, at) })
	}
}

// check looks for a broken promise, now and when all has calmed down.
func (w world) check() string {
	for calm := range 2 {
		for range 3 * calm { // nothing fails, no client acts
			for at := range w.p {
				w.marker(max(int(w.num)-1, 0), at)
				w.p[at].hw = w.p[at].n
			}
			if w.written() {
				w.judge(0, txn.Marked{Number: w.co.Number}, 0)
			} else {
				w.judge(1<<40, txn.Expire{}, 0)
			}
		}
		var seen [4][2][3]int // by transaction, partition, fate
		for at, p := range w.p {
			lso, fates := p.read()
			w.fail(calm == 1 && lso < int(p.n), "a transaction stays open for good")
			for i, e := range p.log[:lso] {
				seen[e.tag][at][fates[i]]++
			}
		}
		for tag, n := range seen {
			w.fail(w.rules.first != web && (n[0][1]+n[1][1])*(n[0][2]+n[1][2]) > 0, "committed here, aborted there")
			w.fail(w.rules.first != web && (w.told[tag] == 1 && calm*n[0][1]*n[1][1] != calm || w.told[tag] == 2 && n[0][1]+n[1][1] > 0),
				"not what the client was told")
		}
		w.fail(w.rules.first == web && (seen[1][0][1]+seen[3][0][1] > 1 || seen[2][0][1] > 1), "a request was carried out twice")
	}
	return w.wrong
}

// walk takes steps at random until nothing is left to do. It returns what it did
// if that broke a promise.
func walk(rules *safeguards, r *rand.Rand) (what []string, wrong string) {
	w := newWorld(rules)
	for range 60 {
		list := w.steps()
		moved := false
		for _, i := range r.Perm(len(list)) {
			if next, ok := w.after(list[i]); ok {
				what, w, moved = append(what, list[i].String()), &next, true
				break
			}
		}
		if wrong := w.check(); wrong != "" {
			return what, wrong
		}
		if !moved || w.num > 6 {
			break
		}
	}
	return nil, ""
}

var pairs = [][2]kind{{web, web}, {classic, v2}, {v2, classic}, {v2, v2}, {classic, classic}}

// Whatever order messages come in, late, repeated or never, whoever leads and
// whoever times out: a transaction is committed everywhere or nowhere, as its
// client was told, and none stays open.
func TestPromises(t *testing.T) {
	for _, pair := range pairs {
		rules := safeguards{first: pair[0], next: pair[1]}
		for seed := range long.Size[uint64](100, 1500) {
			rules.newer = uint8(seed % 2)
			if what, wrong := walk(&rules, rand.New(rand.NewPCG(seed, 1))); wrong != "" {
				t.Fatalf("clients %v, seed %d: %s:\n%s", pair, seed, wrong, strings.Join(what, "\n"))
			}
		}
	}
}

// A client that goes on for long gets another producer id on its way, and notices
// nothing.
func TestEpochsRunOutUnnoticed(t *testing.T) {
	for _, v2 := range []bool{false, true} {
		var rules txn.Rules
		x, spare, ids := txn.New("id"), int64(0), map[int64]bool{}
		tell := func(ev txn.Event) txn.Producer {
			o := rules.Step(x, 0, -1, ev)
			if o.NeedsID {
				spare++
				o = rules.Step(x, 0, spare, ev)
			}
			if o.Err != nil || o.Held || o.Next == nil {
				t.Fatalf("%T at %+v: %+v", ev, x.Producer, o)
			}
			x = o.Next
			return o.Producer
		}
		p := tell(txn.Init{Producer: txn.NoProducer, Timeout: 1})
		for i := range 40_000 {
			if ids[p.ID] = true; p.Epoch > txn.MaxEpoch {
				t.Fatalf("a client got epoch %d", p.Epoch)
			}
			tell(txn.Add{Producer: p, Partitions: both(), V2: v2})
			next := tell(txn.End{Producer: p, Commit: i%2 == 0, V2: v2})
			if p = tell(txn.Marked{}); p != next {
				t.Fatalf("%+v after the markers, %+v before", p, next)
			}
			if !v2 {
				p = tell(txn.Init{Producer: p, Timeout: 1}) // as after an error
			}
		}
		if len(ids) != 2 {
			t.Errorf("%d producer ids", len(ids))
		}
	}
}
