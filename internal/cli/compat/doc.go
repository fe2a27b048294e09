// Package compat lists the commands of other products that Holdfast understands, and installs links with their names.
package compat
