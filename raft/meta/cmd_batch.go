package meta

// MaxBatch limits the commands in a Batch, and with them the size of its result in the deduplication window.
const MaxBatch = 256

// Batch applies several AlterPartition, LeaveISR and DemoteReplica commands in one log entry, in order. Each is
// accepted or rejected on its own; see Result.Of. Result.Changed counts the accepted ones.
type Batch struct {
	Commands []PartitionCommand
}

// PartitionCommand is a command that changes at most one partition, so it can be part of a Batch.
type PartitionCommand interface {
	Command
	onePartition()
}

func (*AlterPartition) onePartition() {}
func (*LeaveISR) onePartition()       {}
func (*DemoteReplica) onePartition()  {}

func (*Batch) kind() kind { return kindBatch }

func (c *Batch) encode(e *encoder) {
	e.u64(uint64(len(c.Commands)))
	for _, cmd := range c.Commands {
		e.byte(byte(cmd.kind()))
		cmd.encode(e)
	}
}

func (c *Batch) decode(d *decoder) {
	for range d.Count(len(ID{})) {
		var cmd PartitionCommand
		if k := kind(d.Byte()); k > 0 && k < kindEnd {
			cmd, _ = commands[k].empty().(PartitionCommand)
		}
		if cmd == nil {
			d.Fail("this kind of command cannot be part of a batch")
			return
		}
		cmd.decode(d)
		c.Commands = append(c.Commands, cmd)
	}
}

// apply returns the commands' codes in Result.Detail, one byte each, up to the last rejection.
func (c *Batch) apply(s *step) (r Result) {
	if len(c.Commands) > MaxBatch {
		return reject(ErrInvalidCommand, "batch of %d commands, the limit is %d", len(c.Commands), MaxBatch)
	}
	outcomes, end := make([]byte, len(c.Commands)), 0
	for i, cmd := range c.Commands {
		outcomes[i] = byte(cmd.apply(s).Code)
		if outcomes[i] == 0 {
			r.Changed++
		} else {
			end = i + 1
		}
	}
	r.Detail = string(outcomes[:end])
	return r
}

// Of returns the error of command i of the Batch whose result is r, or nil if it was accepted.
func (r Result) Of(i int) error {
	if r.Code != 0 || i >= len(r.Detail) {
		return r.Err()
	}
	return Result{Code: Code(r.Detail[i]), Detail: "in a batch"}.Err()
}
