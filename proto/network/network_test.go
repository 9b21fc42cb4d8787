package network

import (
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestAddresses(t *testing.T) {
	ingress := &clusterpb.Attachment{NetworkId: Ingress, Addresses: []string{"10.0.0.2", "fd00::2"}}
	other := &clusterpb.Attachment{NetworkId: "x1", Addresses: []string{"10.1.0.2"}}
	tests := map[string]struct {
		attachments         []*clusterpb.Attachment
		all, serving, known string
	}{
		"no networks":               {nil, "", "", ""},
		"ingress network only":      {[]*clusterpb.Attachment{ingress}, "10.0.0.2 fd00::2", "10.0.0.2 fd00::2", "10.0.0.2 fd00::2"},
		"user network only":         {[]*clusterpb.Attachment{other}, "10.1.0.2", "", "10.1.0.2"},
		"user and ingress networks": {[]*clusterpb.Attachment{other, ingress}, "10.1.0.2 10.0.0.2 fd00::2", "10.0.0.2 fd00::2", "10.1.0.2"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := strings.Join(Addresses(tt.attachments), " "); got != tt.all {
				t.Errorf("has %q, want %q", got, tt.all)
			}
			if got := strings.Join(Answering(tt.attachments), " "); got != tt.serving {
				t.Errorf("addresses that serve published ports = %q, want %q", got, tt.serving)
			}
			if got := strings.Join(Known(tt.attachments), " "); got != tt.known {
				t.Errorf("Known = %q, want %q", got, tt.known)
			}
		})
	}
}
