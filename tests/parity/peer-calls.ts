const names = (list: string): string[] => list.trim().split(/\s+/);

/** The calls between brokers that a release makes or serves, by retry rule. Names are added, never changed. */
export const peerCalls = {
  read: names(`
    accounts activity appliedRequests audit backlogs causes changed checkDelete contents countLetters depth due fetch
    find findStream group groupNames groups inventory knownTenants lagging leases letters listTenants liveness message
    messages offsets placements positions progress queue queueSeries queues rank redrives registrations series
    showTenant sizes spreadOf status statuses streams tenant timerAgenda timerCount timers traceNames tracesNamed why workers`),
  once: names(`
    cancelRedrive deleteGroup deleteTenant handOver noteRefused purge recordTrace remove seek startFrom startRedrive
    tryAllNow`),
  idempotent: names(`
    adopt adoptRequests adoptStream appendLogs changeQuota copyQuota deleteQueue ephemeralDefinition fence handBack introduce
    pause replaceFilter shareLimits switchFeatures`),
  conditional: names(`
    ack push`),
};
