// The texts about a service's backups.
export const backups = {
  title: "Backups",
  none: "It has no backups. Give it some in a shell:",
  noneYet: "The repository has no backup of it.",

  proven: "Can be restored",
  unproven: "No proof that it can be restored",
  unconfirmed: "Not confirmed by the repository",
  notServed: "No node serves its disks, so it gets no backup.",
  tooOld: "It has no recent backup.",
  gone: "The newest backup is damaged, or has gone. Back up now.",
  failed: (why: string) => `The last backup has had trouble: ${why}`,
  drillFailed: (why: string) => `The last drill has failed: ${why}`,
  drillTooOld: "No drill has run lately.",
  progressUnknown: "It is not known whether a backup is under way.",
  underWay: (progress: string) => `Under way: ${progress}`,

  repository: "Repository",
  schedule: "Schedule",
  keeps: (keep: string) => `keeps ${keep || "all"}`,
  drills: (days: number) => (days === 0 ? "no drills" : days === 1 ? "drills daily" : `drills every ${days} days`),
  newest: "Last good",
  drill: "Drill",
  never: "None",
  passed: (when: string, found: string) => `Passed ${when}: ${found}`,
  nonePassed: "None has passed",
  ago: (age: string, when: string) => `${age} ago, ${when}`,

  backup: "Backup",
  taken: "Taken",
  sent: "Sent",
  good: "Good",
  damaged: "Damaged",
  work: "Recent work",
  begun: (user: string, when: string) => `${user}, ${when}`,

  field: {
    name: "Name of the copy",
    address: "Address of the copy",
    addressHint: "A free one. The original keeps its own.",
  },
  action: {
    run: ["Back up now", (s: string) => `Back up ${s} now`],
    drill: ["Drill now", (s: string) => `Prove that ${s} can be restored`],
    restore: ["Restore as copy", (s: string) => `Restore ${s} as a second service`],
    cancel: ["Cancel the work", (title: string) => `Cancel: ${title}`],
  },
  restoreNote: (service: string, when: string) =>
    `The copy gets the data of ${when}, and ${service} stays as it is. ` +
    "It starts with the settings of that time, so jobs in it may run twice.",
} as const;
