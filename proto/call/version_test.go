package call_test

import (
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/muster/muster/proto/call"
)

func TestErrUnknownMethod(t *testing.T) {
	for agent, want := range map[string]string{
		call.UserAgent("2.0.0") + " grpc-go/1.85.0": "version 1.0.0; the client is version 2.0.0:",
		call.UserAgent("") + " grpc-go/1.85.0":      "version 1.0.0; the client is another version:",
		"grpc-go/1.85.0":                            "version 1.0.0; the client is another version:",
	} {
		err := call.ErrUnknownMethod(metadata.NewIncomingContext(t.Context(), metadata.Pairs("user-agent", agent)), "/a.B/C", "1.0.0")
		if !call.IsUnknownMethod(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", agent, err)
		}
	}
}
