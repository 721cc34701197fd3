package meta

import "testing"

func TestProducerBytesCountEachLiveNameOnce(t *testing.T) {
	w := newWorld(t)
	w.apply(&MapProducer{Name: "short", TTLMs: hourMs})
	w.apply(&MapProducer{Name: "renewed", TTLMs: hourMs})
	w.apply(&MapProducer{Name: "renewed", TTLMs: 5 * hourMs})
	expiry := w.image.producers["short"].ExpiresMs
	for hours, want := range map[int64]int64{0: 2*producerBytes + 12, 1: producerBytes + 7, 6: 0} {
		if got := w.image.ProducerBytes(expiry + hours*hourMs); got != want {
			t.Errorf("%d hours after the first expiry: %d bytes, want %d", hours, got, want)
		}
	}
}
