// Package guest has the agents VirtualMachine, Libvirt and Container.
//
//	H8  the cluster lets a domain of libvirt run only after guard has been told its process group
package guest
