// Package decode translates between Engine API objects and muster's. It is pure: it makes no calls
// and does not modify its arguments.
//
// The Show functions return Docker's own types without the fields that convert/docker adds, because
// clients send back the objects they have read. The other functions convert Docker's requests to
// muster's. Each request field is accepted, rejected by name (InvalidArgument), or ignored with a
// warning. A test checks this for every field of Docker's types. The managers validate the values.
//
// An accepted request reads back as it was sent. The values that its conversion loses are stored with
// the object, in a DockerForm.
package decode
