package state

import (
	"iter"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// KindSilence is the kind of the silences of findings.
const KindSilence Kind = "silence"

// The limit for each user keeps one team from using up the silences. It does not apply to root.
const maxSilences, maxSilencesPerUser = 1000, 250

func silenceKind() *kind[*clusterpb.Silence] {
	return &kind[*clusterpb.Silence]{
		name: KindSilence,
		key:  (*clusterpb.Silence).GetId,
		item: func(s *clusterpb.Silence) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Silence{Silence: s}}
		},
		object: (*raftpb.SnapshotItem).GetSilence,
		shiftTimes: func(s *clusterpb.Silence, by time.Duration) *clusterpb.Silence {
			s = shallow(s)
			shiftBack(by, &s.EndsAt)
			return s
		},
	}
}

// Silence returns the silence with that ID.
func Silence(s *State, id string) (*clusterpb.Silence, bool) { return objectsOf(s).silences.get(id) }

// Silences yields every silence, including those that have ended but are not deleted yet.
func Silences(s *State) iter.Seq[*clusterpb.Silence] { return objectsOf(s).silences.all() }

// PutSilence adds a silence, or replaces the one with its ID.
func PutSilence(s *clusterpb.Silence) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_PutSilence{PutSilence: &raftpb.PutSilence{Silence: s}}}
}

// DeleteSilence removes a silence, unless it has been replaced.
func DeleteSilence(s *clusterpb.Silence) *raftpb.Change {
	c := &raftpb.DeleteSilence{Id: s.GetId(), CreatedAt: s.GetCreatedAt()}
	return &raftpb.Change{Kind: &raftpb.Change_DeleteSilence{DeleteSilence: c}}
}

func (tx *tx) putSilence(s *clusterpb.Silence) error {
	ofUser := 0
	for other := range tx.silences.all() {
		if other.GetUser() == s.GetUser() {
			ofUser++
		}
	}
	switch _, exists := tx.silences.get(s.GetId()); {
	case s.GetId() == "":
		return reject(invalid, "a silence needs an ID")
	case exists:
	case tx.silences.len() >= maxSilences:
		return reject(exhausted, "there are %d silences already: remove one", maxSilences)
	case s.GetUser() != "" && ofUser >= maxSilencesPerUser:
		return reject(exhausted, "user %s has %d silences already: remove one", s.GetUser(), ofUser)
	}
	set(tx, &tx.silences, s)
	return nil
}

func (tx *tx) deleteSilence(c *raftpb.DeleteSilence) {
	if s, ok := tx.silences.get(c.GetId()); ok && s.GetCreatedAt().AsTime().Equal(c.GetCreatedAt().AsTime()) {
		remove(tx, &tx.silences, s)
	}
}
