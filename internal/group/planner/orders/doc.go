// Package orders writes orders into the plan, each with its decision, its triggers and its wait for dependent groups.
package orders
