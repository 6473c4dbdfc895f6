package replication

import "github.com/doubledutch-lock/doubledutch/internal/node/fsm"

// labelOf returns the label of an entry in which the commands of batch start at index offset.
func labelOf(batch []*request, offset int) fsm.Label {
	runs := make([]fsm.Run, 0, 8)
	for i, req := range batch {
		if req.source.Sequence == 0 {
			continue
		}

		next := fsm.Run{Batch: req.source, Position: uint64(req.position), Index: uint64(offset + i), Count: 1}
		if last := len(runs) - 1; last >= 0 && continues(runs[last], next) {
			runs[last].Count++
		} else {
			runs = append(runs, next)
		}
	}
	return fsm.NewLabel(runs)
}

// continues reports whether next follows directly after run, both in the batch and in the entry. A
// command that the leader has rejected leaves a gap in the batch.
func continues(run, next fsm.Run) bool {
	return next.Batch == run.Batch && next.Position == run.Position+run.Count && next.Index == run.Index+run.Count
}
