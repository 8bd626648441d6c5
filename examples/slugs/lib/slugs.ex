defmodule Slugs do
  @moduledoc "Converts titles to URL slugs."

  @doc "Returns the lowercase letters and digits of a title, with a hyphen between words."
  def from_title(title) do
    title |> String.downcase() |> String.split(~r/[^a-z0-9]+/, trim: true) |> Enum.join("-")
  end
end
