const names = (list: string): string[] => list.trim().split(/\s+/);

/** The calls between brokers that a release makes or serves, by retry rule. */
export const peerCalls = {
  read: names(`
    account accounts accountUse activity appliedRequests audit awaitFinal backlogs causes changed
    checkDelete contents countJobs countLetters depth due fetch find findStream group groupNames groups inventory
    knownTenants lagging leases letters listJobs listTenants liveness message messages offsets placements positions
    progress queue queues queueSeries rank redrives registrations series showTenant
    sizes spreadOf status statuses streams sweepHints tenant timerAgenda timerCount timers traceNames tracesNamed
    watchReady why workers`),
  once: names(`
    cancelRedrive changeJobs deleteAccount deleteGroup deleteTenant handOver noteRefused purge recordTrace remove
    seek startFrom startRedrive tryAllNow`),
  idempotent: names(`
    adopt adoptRequests adoptStream appendLogs changeQuota configureAccount copyQuota deleteQueue ephemeralDefinition
    fence handBack introduce noteTaskQueue pause pauseAccount replaceFilter shareLimits switchFeatures
    workerHeartbeat`),
  conditional: names(`
    ack push`),
};
