// Package topcmd is holdfast top. It fills the screen of package top from the API.
package topcmd
