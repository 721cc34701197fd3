package model

import (
	"fmt"
	"net/http"
	"slices"
)

// keyRequests reads, writes and deletes keys that nobody else writes, so the model knows
// what each response may say about a key.
func keyRequests(w *worker) {
	for w.next(25) {
		key := w.nextKey()
		pick(w.rng, w.getKey, w.putKey, w.putKey, w.putIfMatch, w.putIfAbsent, w.deleteKey, w.deleteKey)(key)
	}
}

// largeRows writes and deletes values so large that a throttled copy of the table takes long.
// It never returns to an old key, so no later write covers up a tombstone that a replica missed.
func largeRows(w *worker) {
	for i := 0; w.next(60); i++ {
		key := fmt.Sprintf("%s-k%d", w.name, i/3+w.rng.IntN(4))
		if w.chance(0.5) {
			w.attemptBriefly(w.begin(tableRecord(key, "")), &request{line: "DELETE " + keyPath(key)})
			continue
		}
		e := tableRecord(key, w.newValue())
		w.attemptBriefly(w.begin(e), &request{line: "PUT " + keyPath(key), body: bulky(e.value)})
	}
}

func keyPath(key string) string { return "/v1/topics/" + table + "/keys/" + key }

// possible returns the states that a key may have now.
func (w *worker) possible(key string) []keyState {
	return possibleStates(key, w.history.ofKey(key), func(wr *write) bool { return wr.outcome == acknowledged })
}

// expect reports a violation unless the response is right for one of the states.
func (w *worker) expect(key string, states []keyState, res *response, claim string, fits func(keyState) bool) {
	if !slices.ContainsFunc(states, fits) {
		w.violate("%s", violation{fmt.Sprintf("wrong key state: %s (%v) says that %s", res.request, res, claim), w.history.ofKey(key)})
	}
}

func (w *worker) getKey(key string) {
	res := w.cluster.send(w.ctx, w.anyNode(), "GET "+keyPath(key)+"?linearizable=true", "")
	switch value := unpadded(string(res.body)); {
	case res.ok():
		w.expect(key, w.possible(key), res, "the value is "+value, func(s keyState) bool { return s.value == value })
	case res.problem.Code == "unknown_key":
		w.expect(key, w.possible(key), res, "the key is absent", keyState.absent)
	}
}

// put returns the response, and whether it is the result of the only attempt that counts.
func (w *worker) put(key string, header ...string) (res *response, definite bool) {
	e := tableRecord(key, w.newValue())
	req := &request{line: "PUT " + keyPath(key), body: padded(e.value), header: header}
	if w.chance(0.5) {
		return w.attempt(w.begin(e), req), true
	}
	req.header = append(req.header, "Idempotency-Key: "+e.value)
	wr, res := w.sendIdempotent(req, e)
	return res, !wr.unresolved && !w.clock.jumped(wr.began, wr.ended)
}

func (w *worker) putKey(key string) { w.put(key) }

// putIfMatch uses the ETag of the latest acknowledged value, or of an earlier one.
func (w *worker) putIfMatch(key string) {
	var offsets []int64
	for _, wr := range w.history.ofKey(key) {
		if e := wr.effects[0]; wr.outcome == acknowledged && e.value != "" {
			offsets = append(offsets, e.offset)
		}
	}
	if len(offsets) == 0 {
		w.put(key)
		return
	}
	offset, before := pick(w.rng, offsets[len(offsets)-1], pick(w.rng, offsets...)), w.possible(key)
	switch res, definite := w.put(key, fmt.Sprintf(`If-Match: "%d"`, offset)); {
	case res.ok():
		w.expect(key, before, res, fmt.Sprint("the ETag was ", offset), func(s keyState) bool {
			return !s.absent() && (s.offset == offset || s.offset == noOffset)
		})
	case res.status == http.StatusPreconditionFailed && definite:
		w.expect(key, before, res, fmt.Sprint("the ETag was not ", offset), func(s keyState) bool { return s.offset != offset })
	}
}

func (w *worker) putIfAbsent(key string) {
	before := w.possible(key)
	switch res, definite := w.put(key, "If-None-Match: *"); {
	case res.ok():
		w.expect(key, before, res, "the key was absent", keyState.absent)
	case res.status == http.StatusPreconditionFailed && definite:
		w.expect(key, before, res, "the key existed", func(s keyState) bool { return !s.absent() })
	}
}

func (w *worker) deleteKey(key string) {
	before := w.possible(key)
	res := w.attempt(w.begin(tableRecord(key, "")), &request{line: "DELETE " + keyPath(key)})
	if res.problem.Code == "unknown_key" {
		w.expect(key, before, res, "the key was absent", keyState.absent)
	}
}
