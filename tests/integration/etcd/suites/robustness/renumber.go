package main

import (
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/etcd/tests/v3/robustness/model"
)

// renumber closes the gaps between revisions, and returns how many there were.
//
// The valid revisions are the first and those of the events. They become 1, 2, 3 and so on, so
// they keep their order and stay distinct. Any other revision from a server is an error, and is
// never rounded. An event that no write caused gets a number too, and is rejected by rebuildLog.
//
// A bound in a gap is rounded up. It then compares with each valid revision as it did before.
func renumber(h *history) (gaps int, err error) {
	valid := slices.AppendSeq([]int64{h.FirstRevision}, maps.Keys(h.changes()))
	slices.Sort(valid)
	for i := 1; i < len(valid); i++ {
		if valid[i] > valid[i-1]+1 {
			gaps++
		}
	}
	bound := func(revision int64) int64 {
		index, _ := slices.BinarySearch(valid, revision)
		return int64(index) + 1
	}
	issued := func(revision int64) int64 {
		if _, found := slices.BinarySearch(valid, revision); !found && err == nil {
			err = fmt.Errorf("a server sent revision %d, which has no event", revision)
		}
		return bound(revision)
	}

	// Two compactions may advance within one gap. The model would take the second for a repetition.
	var compacted int64
	h.Calls = slices.DeleteFunc(h.Calls, func(c *call) bool {
		if c.Request.Type != model.Compact || c.Response.Compact == nil {
			return false
		}
		previous := compacted
		compacted = max(compacted, c.Request.Compact.Revision)
		return previous > 0 && compacted > previous && bound(compacted) == bound(previous)
	})
	h.mapRevisions(issued, bound)
	return gaps, err
}
