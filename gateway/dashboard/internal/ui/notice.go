package ui

import "io"

// Notice is a page without cluster data.
type Notice struct {
	Text string
	// Failed marks Text as an error.
	Failed bool
	// Continue is a path to offer as a link.
	Continue string
	// Token is a one-time token to sign in with.
	Token string
	// AskLink explains how to get a one-time link.
	AskLink bool
	// AskToken shows a form for signing in with a user's token. It is ignored if Token is set.
	AskToken bool
	// Provider is the host of the identity provider. If it is set, the page offers single sign-on. RedirectURI is the URI
	// that the provider must accept.
	Provider, RedirectURI string
	// Next is the path to open after sign-in.
	Next string
	// CSRF is the token that the browser must store before it continues.
	CSRF string
}

// Write renders the notice.
func (n Notice) Write(w io.Writer) error { return layout.parsed().ExecuteTemplate(w, "notice", n) }
