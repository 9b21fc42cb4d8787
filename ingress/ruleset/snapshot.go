package ruleset

import (
	"encoding/binary"
	"fmt"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// maxDumpAttempts is the number of attempts to read a list that changes during the dump.
const maxDumpAttempts = 10

// consistentChains returns a consistent snapshot of the chains. The kernel dumps the chains of all tables
// in batches and resumes by position. If another process deletes chains meanwhile, the dump skips the same
// number of chains, possibly ours. The kernel reports this in a flag that the library ignores, so
// consistentChains compares the ruleset generation before and after the dump.
func consistentChains(list func() ([]*nftables.Chain, error)) ([]*nftables.Chain, error) {
	before, err := Generation()
	if err != nil {
		return nil, err
	}
	for range maxDumpAttempts {
		chains, err := list()
		if err != nil {
			return nil, fmt.Errorf("list nftables chains: %w", err)
		}
		after, err := Generation()
		if err != nil {
			return nil, err
		}
		if after == before {
			return chains, nil
		}
		before = after
	}
	return nil, fmt.Errorf("list nftables chains: concurrent changes interrupted all %d attempts: %w", maxDumpAttempts, unix.EAGAIN)
}

// Generation returns the ruleset generation of the calling thread's network namespace. Every
// transaction changes it.
func Generation() (uint32, error) {
	replies, err := netlinkRequest(nftables.TableFamilyUnspecified, unix.NFT_MSG_GETGEN, netlink.Request, func(*netlink.AttributeEncoder) {})
	if err != nil {
		return 0, fmt.Errorf("query the nftables generation: %w", err)
	}
	for _, m := range replies {
		if len(m.Data) < headerLen {
			continue
		}
		attributes, err := netlink.UnmarshalAttributes(m.Data[headerLen:])
		if err != nil {
			return 0, fmt.Errorf("query the nftables generation: %w", err)
		}
		for _, a := range attributes {
			if a.Type == unix.NFTA_GEN_ID && len(a.Data) == 4 {
				return binary.BigEndian.Uint32(a.Data), nil
			}
		}
	}
	return 0, fmt.Errorf("query the nftables generation: none of the %d replies contains it: %w", len(replies), unix.EBADMSG)
}
