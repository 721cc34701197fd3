package partition

import "github.com/chroniklog/chronik/storage/record"

// LastMarkers returns, by producer id, the TxnNumber of each producer's last commit or abort marker.
func (s *State) LastMarkers() map[int64]record.TxnNumber {
	numbers := map[int64]record.TxnNumber{}
	for id, p := range s.producers.byID {
		if p.transactional() {
			numbers[id] = p.markerNumber
		}
	}
	return numbers
}
