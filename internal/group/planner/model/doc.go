// Package model is what the planner knows during one pass: groups, their instances, and the facts of each
// instance on each node. It answers questions, and orders nothing.
package model
