package main

import (
	"cmp"
	"iter"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// history is what the clients have sent and received.
type history struct {
	Calls             []*call // in the order of their start
	Watches           []*model.WatchOperation
	OneKeyPerRevision bool
	FirstRevision     int64 // of the empty store; earlier revisions count as compacted
}

type call struct {
	Stream     int   // the calls of one stream do not overlap
	Start, End int64 // in nanoseconds
	Request    model.EtcdRequest
	Response   model.MaybeEtcdResponse
}

func (c *call) failed() bool { return c.Response.Error != "" }

func historyOf(reports []report.ClientReport, oneKeyPerRevision bool, firstRevision int64) *history {
	h := &history{OneKeyPerRevision: oneKeyPerRevision, FirstRevision: firstRevision}
	for _, client := range reports {
		for _, op := range client.KeyValue {
			request, response := op.Input.(model.EtcdRequest), op.Output.(model.MaybeEtcdResponse)
			h.Calls = append(h.Calls, &call{op.ClientId, op.Call, op.Return, request, response})
		}
		for _, watch := range client.Watch {
			h.Watches = append(h.Watches, &watch)
		}
	}
	slices.SortFunc(h.Calls, func(a, b *call) int { return cmp.Compare(a.Start, b.Start) })
	return h
}

// reports returns the history in the form that the model takes.
func (h *history) reports() []report.ClientReport {
	var all report.ClientReport
	for _, c := range h.Calls {
		all.KeyValue = append(all.KeyValue, porcupine.Operation{
			ClientId: c.Stream, Call: c.Start, Return: c.End, Input: c.Request, Output: c.Response, Metadata: c.Response,
		})
	}
	for _, watch := range h.Watches {
		all.Watch = append(all.Watch, *watch)
	}
	return []report.ClientReport{all}
}

// responses iterates over the responses of all watches.
func (h *history) responses() iter.Seq2[*model.WatchOperation, *model.WatchResponse] {
	return func(yield func(*model.WatchOperation, *model.WatchResponse) bool) {
		for _, watch := range h.Watches {
			for i := range watch.Responses {
				if !yield(watch, &watch.Responses[i]) {
					return
				}
			}
		}
	}
}

// changes returns the events of each revision, from whichever watch has received most of them.
func (h *history) changes() map[int64][]model.Event {
	changes := map[int64][]model.Event{}
	for _, response := range h.responses() {
		received := map[int64][]model.Event{}
		for _, event := range response.Events {
			received[event.Revision] = append(received[event.Revision], event.Event)
		}
		for revision, events := range received {
			if len(events) > len(changes[revision]) {
				changes[revision] = events
			}
		}
	}
	return changes
}

// mapRevisions replaces every positive revision. Zero and negative numbers have special meanings.
//
// `issued` maps those that a server has sent, also where a client sends them back. `bound` maps
// those that clients compute: the start of a watch, and the revision of a compaction.
func (h *history) mapRevisions(issued, bound func(int64) int64) {
	replace := func(revision *int64, by func(int64) int64) {
		if *revision > 0 {
			*revision = by(*revision)
		}
	}
	replaceIn := func(response *model.RangeResponse) {
		for i := range response.KVs {
			replace(&response.KVs[i].ModRevision, issued)
		}
	}
	for _, c := range h.Calls {
		switch c.Request.Type {
		case model.Range:
			replace(&c.Request.Range.Revision, issued)
		case model.Txn:
			for i := range c.Request.Txn.Conditions {
				replace(&c.Request.Txn.Conditions[i].ExpectedRevision, issued)
			}
		case model.Compact:
			replace(&c.Request.Compact.Revision, bound)
		}
		replace(&c.Response.Revision, issued)
		if c.Response.Range != nil {
			replaceIn(c.Response.Range)
		}
		if c.Response.Txn != nil {
			for i := range c.Response.Txn.Results {
				replaceIn(&c.Response.Txn.Results[i].RangeResponse)
			}
		}
	}
	for _, watch := range h.Watches {
		replace(&watch.Request.Revision, bound)
	}
	for _, response := range h.responses() {
		replace(&response.Revision, issued)
		for i := range response.Events {
			event := &response.Events[i]
			replace(&event.Revision, issued)
			if event.PrevValue != nil {
				replace(&event.PrevValue.ModRevision, issued)
			}
		}
	}
}
