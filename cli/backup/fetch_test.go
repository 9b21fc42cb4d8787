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

// slow is both an age recipient and a gRPC connection. Wrap and NewStream each take a second, and
// NewStream then fails.
type slow struct{ grpc.ClientConnInterface }

var errSlow = errors.New("no archive")

func (slow) Wrap([]byte) ([]*age.Stanza, error) {
	time.Sleep(time.Second)
	return []*age.Stanza{{Type: "slow"}}, nil
}

func (slow) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	time.Sleep(time.Second)
	return nil, errSlow
}

func TestKeyIsDerivedDuringTheTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, _, err := source{conn: slow{}}.encrypted(t.Context(), []age.Recipient{slow{}}, io.Discard)
		if !errors.Is(err, errSlow) || time.Since(began) != time.Second {
			t.Errorf("%v after %s", err, time.Since(began))
		}
	})
}
