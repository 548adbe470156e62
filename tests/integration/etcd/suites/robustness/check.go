package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
)

const (
	compactedText    = "required revision has been compacted"
	unknownLeaseText = "requested lease not found"
	searchTimeout    = 2 * time.Minute
)

// The errors that a paused node may cause, and those of a client that gives up.
var transient = regexp.MustCompile(
	`etcdserver: (no leader|leader changed|request timed out)|context (deadline exceeded|canceled)|` +
		`code = (DeadlineExceeded|Canceled)|keepalive ping failed`)

// check returns a summary of a correct history, or the reason why it is wrong.
func check(h *history) (string, error) {
	if err := errors.Join(checkErrors(h), checkPreviousValues(h)); err != nil {
		return "", err
	}
	// These had no effect, but the model would consider both outcomes of each.
	h.Calls = slices.DeleteFunc(h.Calls, func(c *call) bool {
		return strings.Contains(c.Response.Error, unknownLeaseText)
	})
	// The model does not know that the revisions before the history count as compacted.
	h.Calls = slices.DeleteFunc(h.Calls, func(c *call) bool {
		isRejected := c.Request.Type == model.Compact && strings.Contains(c.Response.ClientError, compactedText)
		return isRejected && h.FirstRevision > 1 && c.Request.Compact.Revision <= h.FirstRevision
	})
	gaps, err := renumber(h)
	if err != nil {
		return "", err
	}
	log, err := rebuildLog(h)
	if err != nil {
		return "", err
	}
	config := validate.Config{ExpectRevisionUnique: h.OneKeyPerRevision}
	result := validate.ValidateAndReturnVisualize(zap.NewNop(), config, h.reports(), log, searchTimeout)
	if err := result.Error(); err != nil {
		return "", err
	}
	for _, part := range []validate.Result{result.Linearization.Result, result.Serializable, result.Watch} {
		if part.Status != validate.Success {
			return "", errors.New("the model skipped a part of its validation")
		}
	}
	return summarize(h, gaps), nil
}

func summarize(h *history, gaps int) string {
	var inDoubt, pastReads, compactions, events, progress int
	for _, c := range h.Calls {
		switch {
		case c.failed() && !c.Request.IsRead():
			inDoubt++
		case c.Response.Range != nil && c.Request.Range.Revision != 0:
			pastReads++
		case c.Response.Compact != nil:
			compactions++
		}
	}
	for _, response := range h.responses() {
		events += len(response.Events)
		if response.IsProgressNotify {
			progress++
		}
	}
	return fmt.Sprintf("calls=%d revisions=%d gaps=%d in_doubt=%d past_reads=%d compactions=%d watches=%d events=%d progress=%d",
		len(h.Calls), len(h.changes()), gaps, inDoubt, pastReads, compactions, len(h.Watches), events, progress)
}

// compactedBy returns the highest revision that may have been compacted at a time, apart from one call.
func compactedBy(h *history, time int64, except *call) int64 {
	revision := int64(-1)
	if h.FirstRevision > 1 {
		revision = h.FirstRevision
	}
	for _, c := range h.Calls {
		if c.Request.Type == model.Compact && c.Response.ClientError == "" && c.Start < time && c != except {
			revision = max(revision, c.Request.Compact.Revision)
		}
	}
	return revision
}

// checkErrors requires a cause for each error. The model accepts any error of any call.
func checkErrors(h *history) error {
	revoked := map[int64]bool{}
	for _, c := range h.Calls {
		text, request, justified := c.Response.Error+c.Response.ClientError, c.Request, false
		switch {
		case text == "" || transient.MatchString(text):
			justified = true
		case strings.Contains(text, "key is not provided") && request.Type == model.Range:
			justified = request.Range.Start == "" // Kubernetes' traffic reads this until it knows a key
		case strings.Contains(text, compactedText) && request.Type == model.Range:
			justified = request.Range.Revision < compactedBy(h, c.End, nil)
		case strings.Contains(text, compactedText) && request.Type == model.Compact:
			justified = request.Compact.Revision <= compactedBy(h, c.End, c)
		case strings.Contains(text, unknownLeaseText) && request.Type == model.LeaseRevoke:
			justified = revoked[request.LeaseRevoke.LeaseID]
		case strings.Contains(text, unknownLeaseText) && request.Type == model.Txn:
			justified = revoked[request.Txn.OperationsOnSuccess[0].Put.LeaseID]
		default:
			justified = !c.failed() // the model checks the rejections of compactions
		}
		if !justified {
			return fmt.Errorf("a %s request at %v failed without a cause: %s", request.Type, time.Duration(c.Start), text)
		}
		if request.Type == model.LeaseRevoke {
			revoked[request.LeaseRevoke.LeaseID] = true
		}
	}
	for watch, response := range h.responses() {
		start := watch.Request.Revision
		switch {
		case response.Error == "" || transient.MatchString(response.Error):
		case strings.Contains(response.Error, compactedText) && start <= compactedBy(h, response.Time.Nanoseconds(), nil):
		default:
			return fmt.Errorf("a watch from revision %d failed without a cause: %s", start, response.Error)
		}
	}
	return nil
}

// checkPreviousValues requires prev_kv unless it was compacted. The model accepts its absence.
func checkPreviousValues(h *history) error {
	for watch, response := range h.responses() {
		for _, event := range response.Events {
			isMissing := watch.Request.WithPrevKV && !event.IsCreate && event.PrevValue == nil
			if isMissing && event.Revision > compactedBy(h, response.Time.Nanoseconds(), nil) {
				return fmt.Errorf("the event of revision %d has no previous value", event.Revision)
			}
		}
	}
	return nil
}

// rebuildLog returns the requests that were applied, which etcd's own tests read from its log.
//
// For each revision it takes a request that causes that revision's events: one that was
// acknowledged with this revision, or else one whose outcome is unknown.
func rebuildLog(h *history) ([]model.EtcdRequest, error) {
	var log, all, inDoubt, compactionsInDoubt []model.EtcdRequest
	acknowledged := map[int64][]model.EtcdRequest{}
	for _, c := range h.Calls {
		all = append(all, c.Request)
		switch {
		case c.Request.IsRead():
		case c.Request.Type == model.LeaseGrant:
			log = append(log, c.Request) // a grant has no revision, and may as well come first
		case c.Request.Type == model.Compact && c.failed():
			compactionsInDoubt = append(compactionsInDoubt, c.Request)
		case c.failed():
			inDoubt = append(inDoubt, c.Request)
		default:
			acknowledged[c.Response.Revision] = append(acknowledged[c.Response.Revision], c.Request)
		}
	}
	state, err := model.NewReplay(all).StateForRevision(1) // an empty state that knows all keys
	if err != nil {
		return nil, err
	}
	for _, grant := range log {
		state, _ = state.Step(grant)
	}
	for changes := h.changes(); changes[state.Revision+1] != nil; {
		revision := state.Revision + 1
		candidates := slices.Concat(acknowledged[revision], inDoubt)
		index := slices.IndexFunc(candidates, func(request model.EtcdRequest) bool {
			return causes(state, request, changes[revision])
		})
		if index < 0 {
			return nil, fmt.Errorf("no request causes the events of revision %d, as renumbered: %v", revision, changes[revision])
		}
		log = append(log, candidates[index])
		state, _ = state.Step(candidates[index])
		if index -= len(acknowledged[revision]); index >= 0 {
			inDoubt = slices.Delete(inDoubt, index, index+1)
		}
	}
	// The model keeps a failed compaction as possibly applied only if it is in the log.
	return append(log, compactionsInDoubt...), nil
}

// causes returns whether a request changes exactly the keys of the events, to their values.
func causes(before model.EtcdState, request model.EtcdRequest, events []model.Event) bool {
	after, _ := before.Step(request)
	var caused []model.Event
	for i, key := range after.Keys {
		switch value := after.KeyValues[i]; {
		case value == nil && before.KeyValues[i] != nil:
			caused = append(caused, model.Event{Type: model.DeleteOperation, Key: key})
		case value != nil && value.ModRevision > before.Revision:
			caused = append(caused, model.Event{Type: model.PutOperation, Key: key, Value: value.Value})
		}
	}
	isMissing := func(event model.Event) bool { return !slices.Contains(caused, event) }
	return len(caused) == len(events) && !slices.ContainsFunc(events, isMissing)
}
