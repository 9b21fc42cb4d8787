// Package decode translates between Engine API objects and muster's. It is pure: it makes no calls
// and does not modify its arguments.
//
// The Show functions return Docker's own types without the fields that convert/docker adds, because clients send
// back the objects they have read. The other functions convert Docker's requests to muster's. Each request field is
// accepted, rejected by name (InvalidArgument), or ignored with a warning. A test checks that one of these three
// cases applies for every field of Docker's types. The managers validate the values.
//
// When a client reads an object back, it gets the same values that it sent. To make that possible, any value that
// the conversion would lose is stored with the object, in a DockerForm.
package decode
