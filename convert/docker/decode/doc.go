// Package decode translates between Engine API objects and muster's. It is pure: it makes no calls
// and does not modify its arguments.
//
// The Show functions return Docker's own types without the fields that convert/docker adds, because
// clients send back the objects they have read. The other functions convert Docker's requests to
// muster's. Each request field is accepted, rejected by name (InvalidArgument), or ignored with a
// warning. A test checks this for every field of Docker's types. The managers validate the values.
//
// A client that reads an object gets the same values that it sent in its request. To make that possible, any value that
// the conversion would lose is stored with the object, in a DockerForm.
package decode
