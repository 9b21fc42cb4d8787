// Package docker converts objects to the JSON format of the Docker Engine API, using Docker's own
// types. muster's extensions are additional fields in types that embed Docker's. Docker clients
// ignore them, and templates can use them like any other field. A Docker type that contains an
// extended type is redeclared here, with Docker's field order.
package docker
