/** A filtered group numbers its matches, so its number 4 is not the lane's message 4. */
export const itemNoun = (isFiltered: boolean | undefined): string => (isFiltered ? 'match' : 'message');

export const capitalised = (word: string): string => word[0].toUpperCase() + word.slice(1);
