// Package events streams the journal to watching clients, serves timelines, and records the events that nodes
// report about their tasks.
package events

import (
	"github.com/muster/muster/manager/api/once"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/raftstore/journal"
	"github.com/muster/muster/raftstore/journal/milestone"
)

// Store is the part of the replicated store that these calls need.
type Store interface {
	once.Store
	IsLeader() bool
}

// Server implements EventService.
type Server struct {
	eventspb.UnimplementedEventServiceServer

	Store      Store
	Journal    *journal.Journal
	Milestones *milestone.Log

	limits limits
}

var _ eventspb.EventServiceServer = (*Server)(nil)
