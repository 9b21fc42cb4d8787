package swarm

import (
	"errors"
	"strconv"
	"strings"

	"github.com/muster/muster/convert/flags"
)

// dataPathPort returns the flag kind for the data path port: 1024 to 49151, or 0 for the default.
func dataPathPort() flags.Kind[uint32] {
	return flags.Kind[uint32]{Name: "port", Parse: func(s string) (uint32, error) {
		n, err := strconv.ParseUint(s, 10, 32)
		if err != nil || n != 0 && (n < 1024 || n > 49151) {
			return 0, errors.New("must be a port from 1024 to 49151, or 0 for 4789")
		}
		return uint32(n), nil
	}}
}

// addrPools is a CIDR or a comma-separated list of CIDRs, as in Docker.
func addrPools() flags.Kind[[]string] {
	return flags.Kind[[]string]{Name: "cidr", Parse: func(s string) ([]string, error) {
		list := strings.Split(s, ",")
		for _, pool := range list {
			if _, err := flags.Subnet.Parse(pool); err != nil {
				return nil, errors.New("must be a network such as 10.128.0.0/9, with no host bits set")
			}
		}
		return list, nil
	}}
}
