package meta

import (
	"encoding/hex"
	"testing"
)

func TestRetireTopicKeepsItsEncoding(t *testing.T) {
	const want = "081b" + "00000000000000000000000000000000" + "0000" + "09000000000000000000000000000000" + "027b7d"
	if got := hex.EncodeToString(Encode(Request{Version: RetireVersion}, &RetireTopic{ID: ID{9}, Description: []byte("{}")})); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
