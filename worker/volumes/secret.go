package volumes

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// Fetch requests the content of a secret from the managers.
type Fetch = func(ctx context.Context, r *dispatchpb.FetchFileRequest) (*dispatchpb.FetchFileResponse, error)

// fetchTimeout limits how long fetching a volume's secrets may take.
const fetchTimeout = 30 * time.Second

// withSecrets returns a volume's options with KEY=CONTENT appended to the "o" option for each of its
// secrets. The result must only be passed to the kernel, and never stored or shown.
func withSecrets(ctx context.Context, fetch Fetch, options map[string]string, v *clusterpb.Volume) (map[string]string, error) {
	if !maps.Equal(options, v.GetSpec().GetOptions()) {
		return options, nil // the service specifies a different server, which must not get the secrets
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	options = maps.Clone(options)
	for _, key := range slices.Sorted(maps.Keys(v.GetSecretIds())) {
		name := v.GetPolicy().GetSecrets()[key]
		r, err := fetch(ctx, &dispatchpb.FetchFileRequest{FileId: v.GetSecretIds()[key]})
		if err != nil {
			return nil, fmt.Errorf("fetch secret %s: %w", name, err)
		}
		value := strings.TrimSuffix(string(r.GetContent()), "\n")
		if strings.ContainsAny(value, ",\n\x00") {
			return nil, fmt.Errorf("secret %s cannot be used for mount option %s: its content must be one line without a comma", name, key)
		}
		options["o"] = strings.TrimPrefix(options["o"]+","+key+"="+value, ",")
	}
	return options, nil
}
