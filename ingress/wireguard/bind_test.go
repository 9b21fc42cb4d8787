package wireguard

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.zx2c4.com/wireguard/conn"

	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/integration/needs"
)

func TestBatchAbovePathMTUIsSent(t *testing.T) {
	needs.Root(t, "network namespaces")
	netns, bind := filepath.Join(t.TempDir(), "netns"), fragmentingBind{conn.NewDefaultBind()}
	if err := namespace.Create(netns); err != nil {
		t.Fatal(err)
	}
	err := namespace.In(netns, func() error {
		lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}
		_, port, openErr := bind.Open(0)
		to, err := bind.ParseEndpoint(fmt.Sprint("127.0.0.1:", port))
		if err := errors.Join(openErr, err, netlink.LinkSetMTU(lo, 1280), netlink.LinkSetUp(lo)); err != nil {
			return err
		}
		return bind.Send([][]byte{make([]byte, 1400, 2800), make([]byte, 1400)}, to)
	})
	if err := errors.Join(err, bind.Close(), namespace.Delete(netns)); err != nil {
		t.Error(err)
	}
}
