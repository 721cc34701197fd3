package recordjson

import (
	"bytes"
	"unicode"

	"github.com/chroniklog/chronik/api/internal/problem"
)

// MaxTransactionID is the maximum length of a transaction's id, in bytes.
const MaxTransactionID = 249

// Transaction is the body of POST /v1/transactions.
type Transaction struct {
	ID      string   // empty if the body has none
	Records []Record // each has a Topic
	Commit  *Commit  // nil if no offsets are committed
}

// Commit is schema TransactionCommit.
type Commit struct {
	Ack     *string        `json:"ack"`
	Records *int64         `json:"ack_records"`
	Group   *string        `json:"group"`
	Offsets []CommitOffset `json:"offsets"`
}

// CommitOffset is one offset of a Commit.
type CommitOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// ParseTransaction parses the body of a transaction. The records alias body.
func ParseTransaction(body []byte, limits Limits) (*Transaction, error) {
	if len(body) == 0 {
		return nil, problem.Errorf(problem.CodeInvalidJSON,
			`the body is empty; send a transaction such as {"id":"order-1","produce":[{"topic":"paid","value":"19.90"}]}`)
	}
	body, err := TrimJSONBOM(body)
	if err != nil {
		return nil, err
	}
	t, s := new(Transaction), NewScanner(limits)
	s.buf, s.needsTopic = body, true
	seen := map[string]bool{}
	err = s.object(func(name []byte) (err error) {
		if seen[string(name)] {
			return problem.InvalidField(string(name), "duplicate field")
		}
		seen[string(name)] = true
		var b []byte
		switch string(name) {
		case "id":
			b, err = s.str()
			t.ID = string(b)
			if err == nil && (len(b) == 0 || len(b) > MaxTransactionID || bytes.ContainsFunc(b, unicode.IsControl)) {
				err = problem.Errorf(problem.CodeInvalidField, "expected 1 to %d bytes without control characters", MaxTransactionID)
			}
		case "produce":
			err = t.scanRecords(s)
		case "commit":
			if b, err = s.document(); err == nil {
				t.Commit = new(Commit)
				_, err = Decode(b, t.Commit)
			}
		default:
			return unknownRecordField(name, []string{"id", "produce", "commit"})
		}
		return problem.InField(err, string(name))
	})
	switch {
	case err != nil:
		return nil, err
	case len(t.Records) == 0 && t.Commit == nil:
		return nil, problem.InvalidField("produce", "is required: the transaction is empty")
	}
	return t, s.end()
}

func (t *Transaction) scanRecords(s *Scanner) error {
	return s.array(func(i int) error {
		if i >= s.limits.MaxRecords {
			return problem.RecordTooLarge("", "the transaction has at least %d records, and the limit is %d", i+1, s.limits.MaxRecords)
		}
		var rec Record
		err := s.record(&rec)
		switch {
		case err != nil:
		case rec.HasOffset:
			err = problem.InvalidField("offset", "is assigned when the record is written; omit it")
		case rec.Topic == "":
			err = problem.InvalidField("topic", "is required")
		}
		t.Records = append(t.Records, rec)
		return inElement(err, i)
	})
}
