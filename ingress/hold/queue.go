package hold

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/florianl/go-nfqueue/v2"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/ruleset"
)

const (
	// maxPackets is the kernel queue length, shared by all services. The kernel drops additional packets, and TCP
	// clients retransmit them.
	maxPackets = 4096
	// headerBytes is how much of a packet is read; the packet itself stays in the kernel.
	headerBytes = 256
)

// queue is the kernel's packet queue. Closing it drops the queued packets.
type queue interface {
	SetVerdict(id uint32, verdict int) error
	Close() error
}

// openQueue binds the queue of a network namespace and sends each queued packet to packets until ctx is done. ctx must
// be done before Close is called. The failed callback is called if reading stops early.
func openQueue(ctx context.Context, netns string, packets chan<- packet, failed func(error)) (queue, error) {
	var q *nfqueue.Nfqueue
	err := namespace.In(netns, func() (err error) {
		if err = ruleset.CheckQueue(); err == nil {
			q, err = nfqueue.Open(&nfqueue.Config{
				NfQueue: ruleset.HoldQueue, MaxQueueLen: maxPackets, MaxPacketLen: headerBytes,
				Copymode: nfqueue.NfQnlCopyPacket, Flags: nfqueue.NfQaCfgFlagGSO, WriteTimeout: time.Second,
			})
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open the netfilter queue: %w", err)
	}
	arrived := func(a nfqueue.Attribute) int {
		if a.PacketID != nil && a.Payload != nil {
			select {
			case packets <- parse(*a.PacketID, *a.Payload):
			case <-ctx.Done():
			}
		}
		return 0
	}
	broken := func(err error) (stop int) {
		// Keep reading after these two errors. ENOENT is the response to a verdict on a packet that was removed with
		// its device. ENOBUFS means that the kernel dropped part of a burst.
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOBUFS) {
			return 0
		}
		failed(fmt.Errorf("read the netfilter queue: %w", err))
		return 1
	}
	if err := q.RegisterWithErrorFunc(ctx, arrived, broken); err != nil {
		return nil, errors.Join(fmt.Errorf("bind netfilter queue %d: %w", ruleset.HoldQueue, err), q.Close())
	}
	return q, nil
}
