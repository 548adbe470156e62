package main

import (
	"maps"
	"slices"

	"go.etcd.io/etcd/tests/v3/robustness/model"
)

// An alteration changes a history before it is renumbered, and returns whether that was possible.
// All but wider-gaps make it wrong.
var alterations = map[string]func(*history) bool{
	"wider-gaps":        widenGaps,
	"header-in-gap":     moveHeaderIntoGap,
	"shared-revision":   shareRevision,
	"swapped-revisions": swapRevisions,
	"stale-read":        repeatStaleRead,
	"wrong-past":        changePastRead,
	"unwatched-write":   hideRevisionFromAllWatches,
	"missed-event":      hideResponseFromOneWatch,
	"early-progress":    sendProgressEarly,
	"no-previous-value": dropPreviousValue,
	"needless-error":    failRead,
}

func widenGaps(h *history) bool {
	spread := func(revision int64) int64 { return 3*revision - 2 }
	h.mapRevisions(spread, spread)
	return true
}

func moveHeaderIntoGap(h *history) bool {
	widenGaps(h)
	return alterRead(h, false, func(c *call) { c.Response.Revision++ })
}

func shareRevision(h *history) bool {
	first, second := neighbours(h)
	return substitute(h, map[int64]int64{second: first})
}

func swapRevisions(h *history) bool {
	first, second := neighbours(h)
	return substitute(h, map[int64]int64{first: second, second: first})
}

// repeatStaleRead gives a read the response of an earlier one, although its client has seen a later revision.
func repeatStaleRead(h *history) bool {
	earliest, seen := map[model.RangeRequest]*call{}, map[int]int64{}
	for _, c := range h.Calls {
		if c.Response.Range != nil && c.Request.Range.Revision == 0 {
			if old := earliest[*c.Request.Range]; old == nil {
				earliest[*c.Request.Range] = c
			} else if len(old.Response.Range.KVs) == 0 && old.Response.Revision < seen[c.Stream] {
				c.Response = old.Response // without keys, so the two share nothing that is renumbered
				return true
			}
		}
		seen[c.Stream] = max(seen[c.Stream], c.Response.Revision)
	}
	return false
}

func changePastRead(h *history) bool {
	return alterRead(h, true, func(c *call) { c.Response.Range.KVs[0].Value.Value += "0" })
}

func failRead(h *history) bool {
	return alterRead(h, false, func(c *call) {
		c.Response = model.MaybeEtcdResponse{Error: "rpc error: code = Unimplemented"}
	})
}

func hideRevisionFromAllWatches(h *history) bool {
	hidden, _ := neighbours(h)
	for _, response := range h.responses() {
		response.Events = slices.DeleteFunc(response.Events, func(event model.WatchEvent) bool {
			return event.Revision == hidden
		})
	}
	return true
}

func hideResponseFromOneWatch(h *history) bool {
	return alterWatch(h, func(watch *model.WatchOperation) { watch.Responses = watch.Responses[1:] })
}

func sendProgressEarly(h *history) bool {
	return alterWatch(h, func(watch *model.WatchOperation) {
		early := model.WatchResponse{IsProgressNotify: true, Revision: watch.Responses[1].Events[0].Revision}
		watch.Responses = slices.Insert(watch.Responses, 1, early)
	})
}

func dropPreviousValue(h *history) bool {
	for _, response := range h.responses() {
		for i, event := range response.Events {
			if event.PrevValue != nil && event.Revision > compactedBy(h, response.Time.Nanoseconds(), nil) {
				response.Events[i].PrevValue = nil
				return true
			}
		}
	}
	return false
}

// neighbours returns two successive revisions, of which the second was written after the first was acknowledged.
func neighbours(h *history) (first, second int64) {
	writes := map[int64]*call{}
	for _, c := range h.Calls {
		if txn := c.Response.Txn; txn != nil && !txn.Failure && c.Request.Txn.OperationsOnSuccess[0].Type == model.PutOperation {
			writes[c.Response.Revision] = c
		}
	}
	revisions := slices.Sorted(maps.Keys(h.changes()))
	for i := 1; i < len(revisions); i++ {
		if a, b := writes[revisions[i-1]], writes[revisions[i]]; a != nil && b != nil && a.End < b.Start {
			return revisions[i-1], revisions[i]
		}
	}
	panic("all successive writes overlap")
}

// substitute replaces revisions consistently, wherever they were issued.
func substitute(h *history, replacements map[int64]int64) bool {
	h.mapRevisions(func(revision int64) int64 {
		if replacement, found := replacements[revision]; found {
			return replacement
		}
		return revision
	}, func(revision int64) int64 { return revision })
	return true
}

// alterRead changes the first read that has returned a key, either from the past or from the present.
func alterRead(h *history, isPast bool, alter func(*call)) bool {
	for _, c := range h.Calls {
		if c.Response.Range == nil || len(c.Response.Range.KVs) == 0 {
			continue
		}
		if revision := c.Request.Range.Revision; isPast == (0 < revision && revision < c.Response.Revision) {
			alter(c)
			return true
		}
	}
	return false
}

// alterWatch changes the first watch of a prefix whose first two responses have events.
func alterWatch(h *history, alter func(*model.WatchOperation)) bool {
	for _, watch := range h.Watches {
		request, responses := watch.Request, watch.Responses
		if request.Key != "" && request.Revision > 0 && len(responses) > 1 && len(responses[0].Events) > 0 && len(responses[1].Events) > 0 {
			alter(watch)
			return true
		}
	}
	return false
}
