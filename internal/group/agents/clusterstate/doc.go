// Package clusterstate has the agents that follow the cluster itself: Leader, Proxy, RemoteGroup, generic resources,
// CoordPoint and NotifierMngr.
package clusterstate
