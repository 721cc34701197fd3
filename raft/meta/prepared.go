package meta

// preparedVersion is the first command version that has preparation.
const preparedVersion = 9

// preparation lists the leaders that the proposer of a command has prepared for their handover. The image can
// change before the command is applied, as when a replica joins an ISR. The command then leaves any other leader
// in place and sets Result.More, so that the proposer prepares it too. A nil preparation restricts nothing.
type preparation struct{ handovers []Handover }

// PrepareHandovers is Handovers for a proposer that repeats both while Result.More is set. It restricts cmd to the
// returned leaders. An AlterPartition needs no restriction, because it names the partition's epoch.
func PrepareHandovers(m *Image, cmd Command) []Handover {
	p := &preparation{Handovers(m, cmd)}
	switch c := cmd.(type) {
	case *DrainBroker:
		c.prepared = p
	case *FenceBroker:
		c.prepared = p
	case *ElectLeaders:
		c.prepared = p
	case *ReassignPartition:
		c.prepared = p
	}
	return p.handovers
}

func (e *encoder) preparation(p *preparation) {
	if e.version < preparedVersion {
		return
	}
	e.bool(p != nil)
	if p == nil {
		return
	}
	e.u64(uint64(len(p.handovers)))
	for _, h := range p.handovers {
		e.id(h.TopicID)
		e.i32(h.Partition)
		e.i32(h.Leader)
	}
}

func (d *decoder) preparation() *preparation {
	if d.version < preparedVersion || !d.Bool() {
		return nil
	}
	p := &preparation{}
	for range d.Count(len(ID{})) {
		p.handovers = append(p.handovers, Handover{TopicID: d.id(), Partition: d.i32(), Leader: d.i32()})
	}
	return p
}

// restrict applies a preparation to the rest of the step.
func (s *step) restrict(p *preparation) {
	if p == nil {
		return
	}
	s.prepared = make(map[Handover]bool, len(p.handovers))
	for _, h := range p.handovers {
		s.prepared[h] = true
	}
}

// postpones reports whether a change of a partition must wait, because it would replace a leader that is not prepared.
func (s *step) postpones(t *Topic, number int32, next *Partition) bool {
	leader := t.Partitions[number].Leader
	unprepared := s.prepared != nil && leader != 0 && leader != next.Leader && !s.prepared[Handover{t.ID, number, leader}]
	s.postponed = s.postponed || unprepared
	return unprepared
}
