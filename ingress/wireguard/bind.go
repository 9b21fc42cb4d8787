package wireguard

import (
	"errors"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"
)

// fragmentingBind sends packets that exceed the path MTU in fragments, as the kernel's WireGuard does.
type fragmentingBind struct{ conn.Bind }

// Send repeats a rejected batch one packet at a time. The library sends a batch with UDP segmentation offload, which
// cannot fragment. Depending on its version, the kernel returns EMSGSIZE or EINVAL. Peers discard any duplicates.
func (b fragmentingBind) Send(bufs [][]byte, to conn.Endpoint) error {
	err := b.Bind.Send(bufs, to)
	if errors.Is(err, unix.EMSGSIZE) || errors.Is(err, unix.EINVAL) {
		for i := range bufs {
			err = b.Bind.Send(bufs[i:i+1], to)
		}
	}
	if err != nil {
		to.ClearSrc() // the source address may be gone, and the library watches routes only for its own bind
	}
	return err
}
