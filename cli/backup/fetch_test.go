package backup

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"google.golang.org/grpc"
)

// slowRecipientAndConn is both an age recipient and a gRPC connection. Wrap and NewStream each take a
// second, and NewStream then fails.
type slowRecipientAndConn struct{ grpc.ClientConnInterface }

var errSlow = errors.New("no archive")

func (slowRecipientAndConn) Wrap([]byte) ([]*age.Stanza, error) {
	time.Sleep(time.Second)
	return []*age.Stanza{{Type: "slow"}}, nil
}

func (slowRecipientAndConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	time.Sleep(time.Second)
	return nil, errSlow
}

func TestKeyIsDerivedDuringTheTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		_, _, err := source{conn: slowRecipientAndConn{}}.encrypted(t.Context(), []age.Recipient{slowRecipientAndConn{}}, io.Discard)
		if !errors.Is(err, errSlow) || time.Since(start) != time.Second {
			t.Errorf("%v after %s", err, time.Since(start))
		}
	})
}
