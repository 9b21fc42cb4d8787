package notify

import (
	"context"
	"errors"
	"net/http"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/finding/receiver"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// A receiver gets messageBurst messages about findings, and then one per messageInterval.
	messageBurst    = 20
	messageInterval = 30 * time.Second
	// maxBatch is the number of notifications per message. Web frameworks often reject bodies over 100 kB.
	maxBatch = 25

	minRetry      = time.Second
	maxRetry      = time.Minute
	maxRetryAfter = time.Hour
)

// deliver sends the messages of one receiver in order, until the receiver is removed or ctx is done. It sends at most
// one message per second, which is Slack's limit.
func (n *Notifier) deliver(ctx context.Context, name string, version uint64) {
	limiter := rate.NewLimiter(rate.Every(messageInterval), messageBurst)
	batch := maxBatch
	var heartbeatRetry time.Time
	for wait.Sleep(ctx, time.Second) {
		r, _ := state.Receiver(n.cfg.Store.State(), name)
		if r.GetVersion() != version {
			return
		}
		if len(r.GetQueue()) == 0 {
			batch = maxBatch
		}
		m, due := nextMessage(r, batch, limiter.Tokens() >= 1, time.Now())
		isBackingOff := m.kind == kindHeartbeat && r.GetStatus().GetFailures() > 0 && time.Now().Before(heartbeatRetry)
		if !due || isBackingOff {
			continue
		}
		m.notifications = n.withFirstCrashes(ctx, m.notifications)
		retryAfter, err := n.sendOrAbridge(ctx, r, m)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil && m.kind == kindFindings:
			limiter.Reserve()
		case err != nil && err.Error() != r.GetStatus().GetErr():
			n.cfg.Log.WarnContext(ctx, "cannot deliver a notification", "receiver", name, "err", err)
		}
		if rejectsContent(err) {
			batch = max(1, len(m.notifications)/2)
		}
		heartbeatRetry = time.Now().Add(heartbeatDelay(r, retryAfter, err))
		// Without the record, the message would be sent again.
		for n.cfg.Store.Propose(ctx, record(r, m, retryAfter, err)) != nil {
			if !wait.Sleep(ctx, minRetry) {
				return
			}
		}
	}
}

// sendOrAbridge sends a message. If the receiver rejects a single notification, it sends that again without its free
// text, so that it does not block the queue. Dropping it would hide a receiver that rejects everything.
func (n *Notifier) sendOrAbridge(ctx context.Context, r *clusterpb.Receiver, m message) (time.Duration, error) {
	retryAfter, err := n.send(ctx, r, m)
	if !rejectsContent(err) || len(m.notifications) != 1 || r.GetStatus().GetFailures() == 0 || !wait.Sleep(ctx, time.Second) {
		return retryAfter, err
	}
	const rejected = "the receiver rejected the details"
	short := proto.CloneOf(m.notifications[0])
	if f := short.GetFinding(); f != nil {
		f.Cause, f.Remedy, f.Commands = rejected, "Run muster findings", nil
	} else {
		short.GetDeploy().Details = rejected
	}
	m.notifications = []*clusterpb.Notification{short}
	return n.send(ctx, r, m)
}

// rejectsContent includes status 400, with which chat servers reject a text that is too long.
func rejectsContent(err error) bool {
	return errors.Is(err, statusError(http.StatusRequestEntityTooLarge)) || errors.Is(err, statusError(http.StatusBadRequest))
}

func nextMessage(r *clusterpb.Receiver, batch int, withinRate bool, now time.Time) (m message, due bool) {
	switch status, queue, interval := r.GetStatus(), r.GetQueue(), receiver.Heartbeat(r.GetSpec(), r.GetUrl()); {
	case now.Before(status.GetRetryAt().AsTime()):
		return message{}, false
	case len(queue) > 0 && queue[0].GetDeploy() != nil: // a deploy is queued only at the front
		return message{kind: kindDeploy, notifications: queue[:1]}, true
	case len(queue) > 0 && withinRate:
		return message{kind: kindFindings, notifications: queue[:min(len(queue), batch)]}, true
	default:
		return message{kind: kindHeartbeat}, interval != nil && now.Sub(status.GetLastHeartbeatAt().AsTime()) >= interval.AsDuration()
	}
}

// record returns the change that records the result of sending m.
func record(r *clusterpb.Receiver, m message, retryAfter time.Duration, err error) *raftpb.Change {
	d := &raftpb.RecordDelivery{
		Receiver: r.GetSpec().GetName(), Version: r.GetVersion(),
		Delivered: r.GetDelivered() + uint64(len(m.notifications)), Heartbeat: m.kind == kindHeartbeat,
	}
	if err != nil {
		d.Err = err.Error()
	}
	if err != nil && m.kind != kindHeartbeat { // a heartbeat's backoff must not delay findings
		d.RetryAfter = durationpb.New(retryDelay(r, retryAfter))
	}
	return state.RecordDelivery(d)
}

func retryDelay(r *clusterpb.Receiver, retryAfter time.Duration) time.Duration {
	return max(wait.Delay(minRetry, maxRetry, r.GetStatus().GetFailures()+1), min(retryAfter, maxRetryAfter))
}

// heartbeatDelay returns the delay between a failure and the next heartbeat. Retries under a rate limit would use up the
// quota as fast as it is replenished.
func heartbeatDelay(r *clusterpb.Receiver, retryAfter time.Duration, err error) time.Duration {
	if errors.Is(err, statusError(http.StatusTooManyRequests)) || errors.Is(err, errQuota) {
		retryAfter = max(retryAfter, receiver.Heartbeat(r.GetSpec(), r.GetUrl()).AsDuration())
	}
	return retryDelay(r, retryAfter)
}
