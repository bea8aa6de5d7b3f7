/** The fields of a dialog that pauses something. */
import type { PauseTerms } from '@lanemq/client';

const endings = [
  ['', 'until resumed'],
  ['15', 'for 15 minutes'],
  ['60', 'for an hour'],
  ['480', 'for 8 hours'],
] as const;

export function PauseFields() {
  return (
    <>
      <label>
        Duration
        <select name="minutes">
          {endings.map(([minutes, text]) => (
            <option key={minutes} value={minutes}>
              {text}
            </option>
          ))}
        </select>
      </label>
      <label>
        Reason
        <input name="reason" maxLength={100} autocomplete="off" />
      </label>
      <label>
        Who
        <input name="by" maxLength={60} autocomplete="username" />
      </label>
    </>
  );
}

export function pauseTermsOf(fields: FormData): PauseTerms {
  const minutes = Number(fields.get('minutes'));
  const reason = String(fields.get('reason')).trim();
  const by = String(fields.get('by')).trim();
  return {
    ...(minutes === 0 ? {} : { until: new Date(Date.now() + minutes * 60_000) }),
    ...(reason === '' ? {} : { reason }),
    ...(by === '' ? {} : { by }),
  };
}
