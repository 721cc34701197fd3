package partition

import "github.com/chroniklog/chronik/storage/record"

// LastMarkers returns the number of each producer's last transaction marker.
func (s *State) LastMarkers() map[int64]record.TxnNumber {
	numbers := map[int64]record.TxnNumber{}
	for id, p := range s.producers.byID {
		if p.transactional() {
			numbers[id] = p.markerNumber
		}
	}
	return numbers
}
