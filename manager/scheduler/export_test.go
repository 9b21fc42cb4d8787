package scheduler

import clusterpb "github.com/muster/muster/proto/cluster/v1"

// DescribeUnready serves the tests that use package authz, which depends on this package.
func DescribeUnready(n *clusterpb.Node) string { return describeUnready(n) }
