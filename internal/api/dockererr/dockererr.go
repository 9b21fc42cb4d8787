// Package dockererr identifies the errors of a node that the Engine API reports with Docker's status or wording.
package dockererr

import "github.com/muster/muster/proto/call"

// The reasons that the Engine API translates. Nodes of different releases exchange them, so their values never change.
const (
	// ReadOnly means that a path in a container is on a read-only mount.
	ReadOnly call.Reason = "READ_ONLY"
	// PIDOwnerStopped means that a container cannot join the PID namespace of a container that is not running.
	PIDOwnerStopped call.Reason = "PID_OWNER_STOPPED"
)

// Docker's messages for the endpoint settings that the networks bridge, host and none do not support.
const (
	AddressNeedsUserNetwork = "user specified IP address is supported on user defined networks only"
	AliasNeedsUserNetwork   = "network-scoped alias is supported only for containers in user defined networks"
)
