package write

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/jsontest"
)

func TestFingerprintCoversContentOnly(t *testing.T) {
	const body = `{"id":"a","produce":[{"topic":"t","partition":1,"timestamp":5,"key":"","value":"{}",` +
		`"headers":[{"name":"h","value":"é"},{"name":"i","value":null}]},` +
		`{"topic":"u","json":{"n":9007199254740992,"list":[1,2],"in":{"x":"é/","y":true}}}],` +
		`"commit":{"ack":"k","ack_records":3,"group":"g","offsets":[{"topic":"v","partition":6,"offset":8}]}}`
	digests := func(body []byte) (hash, fingerprint [16]byte) {
		t.Helper()
		txn, err := recordjson.ParseTransaction(body, recordjson.Limits{MaxRecords: 9, MaxKeyBytes: 9, MaxHeaders: 9, MaxHeaderBytes: 99})
		if err != nil {
			t.Fatalf("%s: %v", body, err)
		}
		return TransactionDigests(body, txn, Encoding{})
	}
	hash, want := digests([]byte(body))
	if sum := sha256.Sum256([]byte(body)); hash != [16]byte(sum[:]) || fmt.Sprintf("%x", want) != "54f34cd443852d85a4ad898ca8f4d09c" {
		t.Errorf("hash %x, fingerprint %x: retries would not match what earlier releases stored", hash, want)
	}
	for seed := range 100 {
		other := jsontest.Reformat(fmt.Sprint(seed), []byte(body))
		if _, got := digests(other); got != want {
			t.Fatalf("another fingerprint for %s", other)
		}
	}
	changed := func(c [2]string) [16]byte {
		_, got := digests([]byte(strings.Replace(body, c[0], c[1], 1)))
		return got
	}
	for _, c := range [][2]string{{`:5`, `:5.0`}, {`:8`, `:80e-1`}, {`"{}"`, `"e30=","encoding":"base64"`}, {`"json"`, `"key":null,"value"`}} {
		if changed(c) != want {
			t.Errorf("%q changes the fingerprint", c)
		}
	}
	const inner = `"x":"é/","y":true`
	if changed([2]string{inner, `"x":"\ud83dA","y":true`}) != changed([2]string{inner, `"y":true,"x":"\uD83D\u0041"`}) {
		t.Error("with a lone surrogate, formatting changes the fingerprint")
	}
	seen := map[[16]byte][2]string{want: {}}
	for _, c := range [][2]string{
		{`"t"`, `"T"`}, {`:1`, `:0`}, {`"partition":1,`, ``}, {`:5`, `:0`}, {`"timestamp":5,`, ``}, {`""`, `null`}, {`"{}"`, `"{ }"`},
		{`"h"`, `"H"`}, {`null`, `""`}, {`992`, `993`}, {`[1,2]`, `[2,1]`}, {`[1,2]`, `[12]`}, {`[1,2]`, `[[1],2]`}, {`[1,2]`, `[1.0,2]`},
		{`true`, `"true"`}, {`"y"`, `"z"`}, {`true`, `true,"y":1`}, {`true`, `1,"y":true`}, {`é/`, `\ud800`}, {`é/`, `\ud801`},
		{`"k"`, `"K"`}, {`:3`, `:0`}, {`"ack_records":3,`, ``}, {`"g"`, `"G"`}, {`"v"`, `"V"`}, {`:6`, `:7`}, {`:8`, `:9`},
	} {
		if other, ok := seen[changed(c)]; ok {
			t.Errorf("%q and %q have the same fingerprint", c, other)
		}
		seen[changed(c)] = c
	}
}

func TestBodyHash(t *testing.T) {
	kv := func(k, v string) []record.HeaderKV { return []record.HeaderKV{{Key: k, Value: []byte(v)}} }
	seen := map[[16]byte]int{}
	for i, h := range [][16]byte{
		BodyHash(nil, []byte("ab"), nil, -1), BodyHash([]byte{}, []byte("ab"), nil, -1),
		BodyHash([]byte("a"), []byte("b"), nil, -1), BodyHash(nil, []byte("a"), kv("b", ""), -1),
		BodyHash(nil, []byte("a"), kv("", "b"), -1), BodyHash(nil, nil, nil, -1), BodyHash(nil, []byte{}, nil, -1),
		BodyHash(nil, []byte("ab"), nil, 0), BodyHash(nil, []byte("ab"), nil, 1),
	} {
		if j, ok := seen[h]; ok {
			t.Errorf("%d and %d have one hash", i, j)
		}
		seen[h] = i
	}
	again := BodyHash(nil, []byte("ab"), nil, -1)
	if len(seen) != 9 || BodyHash(nil, []byte("ab"), nil, -1) != again {
		t.Error("the hash is not a function of its input")
	}
}
