// The texts about users, and about earlier configurations.
import { count } from "./count";

export const users = {
  title: "Users",
  none: "The cluster has no users. Only root on a node can work with it.",
  inCluster: "Role in the cluster",
  ofGroups: "Roles of single groups",
  rolesTitle: "Roles",
  roles: ["None", "Guest", "Operator", "Administrator"],
  meanings: [
    "A guest sees everything but secrets.",
    "An operator also starts, stops, restarts, moves and freezes.",
    "An administrator also changes services, disks, nodes and users, and can run any program as root.",
  ],
  operatorOf: "Operator of",
  administratorOf: "Administrator of",
  guestOf: "Guest of",
  groupsHint: "Names of services or groups.",
  passwordHint: "12 to 256 characters.",
  exists: (name: string) => `The user ${name} exists. Change its roles in the list.`,
  action: {
    add: ["Add user", () => "Add a user"],
    roles: ["Change roles", (u: string) => `Change the roles of ${u}`],
    password: ["Set password", (u: string) => `Set the password of ${u}`],
    delete: ["Delete", (u: string) => `Delete the user ${u}`],
  },
  notes: {
    add: "The user can sign in once you have set a password.",
    roles: "These roles replace the present ones at once.",
    password: "The user's sessions end.",
    delete: "The user's sessions end, and its certificates no longer give any right.",
  },
} as const;

export const versions = {
  title: "History",
  heading: "History of the configuration",
  all: "All revisions",
  revision: "Revision",
  time: "Time",
  who: "Who",
  cluster: "the cluster",
  present: "present",
  oldest: "The oldest that is kept.",
  from: (place: string) => `from ${place}`,
  removes: (n: number) => `This removes ${count(n, "part")} of the configuration.`,
  goBack: ["Go back", (revision: string) => `Go back to revision ${revision}`],
  note: "The old revision becomes a new one. Nodes, links, freezes, and the data on disks stay as they are now.",
} as const;
