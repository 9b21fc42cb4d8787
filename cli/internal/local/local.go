// Package local connects the commands that manage a node's own objects together with the cluster's.
package local

import (
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/api/offline"
)

// Client is like [command.Client], but the client also works without a leader. See [offline.Conn].
func Client[C any](env *command.Env, newClient func(grpc.ClientConnInterface) C) (connect func() (C, error)) {
	return command.Client(env, func(conn grpc.ClientConnInterface) C {
		return newClient(&offline.Conn{ClientConnInterface: conn, Warn: env.Warn})
	})
}
