/** A data URL has no origin, so an SVG cannot reach the page even in a tab of its own. */
export function dataUrl(blob: Blob, path: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(reader.result as string);
    reader.onerror = () => reject(reader.error);
    reader.readAsDataURL(blob.slice(0, blob.size, /\.svg$/i.test(path) ? "image/svg+xml" : "image/png"));
  });
}
