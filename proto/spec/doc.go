// Package spec validates user-written specs and defines the defaults of unset fields. The client validates before
// it sends a request, and the managers validate again before they store the spec.
package spec
