package push

import "testing"

func TestSlowQueuesLeaveRoom(t *testing.T) {
	for _, recordBytes := range []int{1, 1 << 20} {
		var b budget
		for i := range 30 {
			var own load // its requests never finish
			for b.room(own).requests > 0 {
				b.add(&own, 1, recordBytes)
			}
			if own.requests == 0 || i < 2 && own.requests < 16 {
				t.Errorf("queue %d can send only %d records of %d bytes", i, own.requests, recordBytes)
			}
		}
		if b.requests.Load() > maxRequests+30 || b.bytes.Load() > maxBytes+30<<20 {
			t.Errorf("%d requests with %d bytes are in flight", b.requests.Load(), b.bytes.Load())
		}
	}
}
