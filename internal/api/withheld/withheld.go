// Package withheld has the placeholders for values that a caller may not read.
package withheld

// JoinToken replaces a join token. It is a single shell word, so that a script passes it on to the join, which rejects it.
const JoinToken = "DENIED-join-tokens-need-the-role-admin" //nolint:gosec // a placeholder, not a credential
