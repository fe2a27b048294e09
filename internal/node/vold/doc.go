// Package vold is the configuration daemon of a machine's volumes, VxVM's vxconfigd. `holdfast vold` runs it.
//
// Package manager decides; its comment has the rules. vold connects it to the machine: to devices and files, to iod
// and clusterd, and to the volds of other nodes. It serves api/holdfast/v1/volumes.proto on a unix socket for root.
package vold
