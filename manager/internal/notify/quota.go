package notify

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/muster/muster/internal/finding/receiver"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

var errQuota = errors.New("heartbeats are paused, because half of the server's daily quota is used")

// isQuotaLow reports whether a receiver is an ntfy server that has at most half of its daily messages left.
func (n *Notifier) isQuotaLow(ctx context.Context, r *clusterpb.Receiver) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.GetUrl(), http.NoBody)
	if err != nil || receiver.Format(r.GetSpec(), r.GetUrl()) != clusterpb.ReceiverSpec_FORMAT_NTFY {
		return false
	}
	request.URL.Path = "/v1/account" // it needs no login, and uses no quota
	response, err := n.do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	var account struct {
		Stats struct {
			Used int64 `json:"messages"`
			Left int64 `json:"messages_remaining"`
		} `json:"stats"`
	}
	err = json.NewDecoder(io.LimitReader(response.Body, 64<<10)).Decode(&account)
	return err == nil && account.Stats.Used > 0 && account.Stats.Used >= account.Stats.Left
}
