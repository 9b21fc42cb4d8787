package notify

import (
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

func (f *fixture) replaceReceiver(spec *clusterpb.ReceiverSpec, url string) {
	spec.Name = "other"
	f.propose(state.DeleteReceiver("ops"))
	f.propose(state.CreateReceiver(spec, url))
}

func TestErrorsOnly(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.replaceReceiver(&clusterpb.ReceiverSpec{ErrorsOnly: true}, "http://other")
		f.pass(time.Minute, "a", "b")
		f.pass(time.Second, "a", "b!")
		f.pass(time.Minute, "a", "b")
		f.expect()
		f.pass(time.Minute, "a!", "b")
		f.pass(time.Minute, "a", "b")
		f.expect("started a")
		f.pass(time.Minute)
		f.expect("ended a")
	})
}
