package images

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/muster/muster/internal/wait"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

func TestPrefetcherTriesEachOrderOnceUntilItIsWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := make(chan string, 10)
		p := &prefetcher{log: slog.New(slog.DiscardHandler), due: wait.NewSignal()}
		p.ensure = func(ctx context.Context, name string, _ Source, auth string, _ func(Progress)) (*Image, error) {
			calls <- name + auth
			if name == "slow" {
				<-ctx.Done()
				calls <- "canceled"
			}
			return nil, errors.New("denied")
		}
		go p.run(t.Context())
		for _, step := range []struct{ orders, want string }{
			{"a a slow b", "a slow"},
			{"b slow a", ""},
			{"a b", "canceled b"},
			{"a/+login b", "a+login"},
			{"", ""},
			{"b", "b"},
		} {
			var orders []*dispatchpb.ImagePrefetch
			for order := range strings.FieldsSeq(step.orders) {
				name, auth, _ := strings.Cut(order, "/")
				orders = append(orders, &dispatchpb.ImagePrefetch{Image: name, RegistryAuth: auth})
			}
			p.order(orders)
			synctest.Wait()
			var got []string
			for len(calls) > 0 {
				got = append(got, <-calls)
			}
			if strings.Join(got, " ") != step.want {
				t.Errorf("orders %q caused %q, want %q", step.orders, got, step.want)
			}
		}
	})
}
