package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// KindReceiver is the kind of the receivers of notifications. A receiver's ID is its name.
const KindReceiver Kind = "receiver"

const maxReceivers = 20

func receiverKind() *kind[*clusterpb.Receiver] {
	return &kind[*clusterpb.Receiver]{
		name: KindReceiver,
		key:  func(r *clusterpb.Receiver) string { return r.GetSpec().GetName() },
		item: func(r *clusterpb.Receiver) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Receiver{Receiver: r}}
		},
		object: (*raftpb.SnapshotItem).GetReceiver,
		shiftTimes: func(r *clusterpb.Receiver, by time.Duration) *clusterpb.Receiver {
			r = shallow(r)
			shiftBack(by, &r.DeploysSince)
			if r.GetStatus() != nil {
				r.Status = shallow(r.GetStatus())
				shiftBack(by, &r.Status.LastHeartbeatAt, &r.Status.RetryAt)
			}
			return r
		},
	}
}

// Receiver returns the receiver with that name.
func Receiver(s *State, name string) (*clusterpb.Receiver, bool) {
	return objectsOf(s).receivers.get(name)
}

// Receivers yields every receiver, ordered by name.
func Receivers(s *State) iter.Seq[*clusterpb.Receiver] { return objectsOf(s).receivers.all() }

// CreateReceiver adds a receiver.
func CreateReceiver(spec *clusterpb.ReceiverSpec, url string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_CreateReceiver{CreateReceiver: &raftpb.CreateReceiver{Spec: spec, Url: url}}}
}

// DeleteReceiver removes a receiver with its queue.
func DeleteReceiver(name string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_DeleteReceiver{DeleteReceiver: &raftpb.DeleteReceiver{Name: name}}}
}

// QueueNotifications appends to a receiver's queue.
func QueueNotifications(receiver string, list ...*clusterpb.Notification) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_QueueNotifications{QueueNotifications: &raftpb.QueueNotifications{Receiver: receiver, Notifications: list}}}
}

// RecordDelivery records an attempt to send a message.
func RecordDelivery(d *raftpb.RecordDelivery) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_RecordDelivery{RecordDelivery: d}}
}

func (tx *tx) createReceiver(c *raftpb.CreateReceiver) error {
	name := c.GetSpec().GetName()
	switch _, exists := tx.receivers.get(name); {
	case name == "":
		return reject(invalid, "a receiver needs a name")
	case exists:
		return reject(alreadyExists, "receiver %s already exists", name)
	case tx.receivers.len() >= maxReceivers:
		return reject(exhausted, "there are %d receivers already: remove one", maxReceivers)
	}
	r := &clusterpb.Receiver{Version: tx.index, Spec: c.GetSpec(), Url: c.GetUrl()}
	if c.GetSpec().GetDeploys() {
		r.DeploysSince = tx.stamp
	}
	set(tx, &tx.receivers, r)
	return nil
}

func (tx *tx) deleteReceiver(name string) error {
	r, ok := tx.receivers.get(name)
	if !ok {
		return reject(notFound, "no receiver %q", name)
	}
	remove(tx, &tx.receivers, r)
	return nil
}

func (tx *tx) queueNotifications(c *raftpb.QueueNotifications) {
	old, ok := tx.receivers.get(c.GetReceiver())
	if !ok {
		return
	}
	r := shallow(old)
	r.Queue = slices.Clone(old.GetQueue())
	r.Open = make(map[string]*clusterpb.Finding, len(old.GetOpen()))
	maps.Copy(r.Open, old.GetOpen())
	for _, n := range c.GetNotifications() {
		switch f, open := r.GetOpen()[n.GetFindingId()]; {
		case n.GetDeploy() != nil:
			r.Deploys = tx.withDeploy(r.GetDeploys(), n.GetDeploy())
		case n.GetEndedAt() != nil && open:
			delete(r.Open, n.GetFindingId())
		case n.GetEndedAt() != nil:
			continue
		case n.GetFinding().GetSilence() != nil:
			if open {
				r.Open[n.GetFindingId()] = shallow(f)
				r.Open[n.GetFindingId()].Silence = n.GetFinding().GetSilence()
			}
			continue
		case n.GetFinding().GetSeverity() > f.GetSeverity(), f.GetSilence() != nil:
			r.Open[n.GetFindingId()] = n.GetFinding()
		case open && len(n.GetFinding().GetAffected()) > len(f.GetAffected()):
			r.Open[n.GetFindingId()] = shallow(n.GetFinding())
			r.Open[n.GetFindingId()].Severity = f.GetSeverity()
		default:
			continue
		}
		r.Queue = append(r.Queue, n)
	}
	set(tx, &tx.receivers, r)
}

// withDeploy returns a copy of a receiver's deploys that has d, and lacks those of removed stacks and services.
func (tx *tx) withDeploy(old map[string]*clusterpb.DeployResult, d *clusterpb.DeployResult) map[string]*clusterpb.DeployResult {
	deploys := make(map[string]*clusterpb.DeployResult, len(old)+1)
	maps.Copy(deploys, old)
	maps.DeleteFunc(deploys, func(id string, _ *clusterpb.DeployResult) bool {
		_, isStack := tx.stacks.get(id)
		_, isService := tx.services.get(id)
		return !isStack && !isService
	})
	deploys[d.GetId()] = &clusterpb.DeployResult{Revision: d.GetRevision(), StartedAt: d.GetStartedAt(), Failed: d.GetFailed()}
	return deploys
}

func (tx *tx) recordDelivery(d *raftpb.RecordDelivery) {
	r, ok := tx.receivers.get(d.GetReceiver())
	if !ok || r.GetVersion() != d.GetVersion() {
		return
	}
	r = shallow(r)
	r.Status = statusAfter(r.GetStatus(), d, tx.now)
	if d.GetErr() == "" && d.GetDelivered() > r.GetDelivered() {
		n := min(d.GetDelivered()-r.GetDelivered(), uint64(len(r.GetQueue())))
		r.Queue = r.GetQueue()[n:]
		r.Delivered += n
	}
	set(tx, &tx.receivers, r)
}

func statusAfter(old *clusterpb.ReceiverStatus, d *raftpb.RecordDelivery, now time.Time) *clusterpb.ReceiverStatus {
	switch at := timestamppb.New(now); {
	case d.GetErr() != "":
		return &clusterpb.ReceiverStatus{
			LastSuccessAt: old.GetLastSuccessAt(), LastHeartbeatAt: old.GetLastHeartbeatAt(),
			Failures: old.GetFailures() + 1, Err: d.GetErr(), FailingSince: cmp.Or(old.GetFailingSince(), at),
			RetryAt: timestamppb.New(now.Add(d.GetRetryAfter().AsDuration())),
		}
	case d.GetHeartbeat():
		return &clusterpb.ReceiverStatus{LastSuccessAt: at, LastHeartbeatAt: at}
	default:
		return &clusterpb.ReceiverStatus{LastSuccessAt: at, LastHeartbeatAt: old.GetLastHeartbeatAt()}
	}
}
